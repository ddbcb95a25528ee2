package story

import "slices"

// outagePlans are what protect would do before and while the daemon of the user's node is dead.
type outagePlans struct{ before, during *command }

// plansAcrossOutage reports whether a story can compare those. It takes another daemon that the user may ask.
func (p *player) plansAcrossOutage() bool {
	return p.kubernetes && len(p.hosts) > 1 && !p.team && p.witness == nil
}

func (p *player) dryProtect() *command {
	return p.execute("protect", "--dry-run", "--accept", risks, "-n", projects[0])
}

// planWithoutNode is dryProtect while the user's node does not answer, and Kubernetes has not noticed yet.
func (p *player) planWithoutNode() *command {
	defer p.failExec()()
	return p.dryProtect()
}

// failExec makes each exec in the daemon's pod on the user's node fail.
func (p *player) failExec() (restore func()) {
	c, exec := p.engine.(*cluster), pathOf(daemonPod(p.terminal))+"/exec"
	c.daemons.Delete(exec)
	return func() { c.daemons.Store(exec, p.terminal.socket()) }
}

// enforcedBy returns the services that a run of protect would enforce.
func enforcedBy(c *command) (services []string) {
	for _, s := range c.Steps {
		if s.Action == "enforce" {
			services = append(services, s.Services...)
		}
	}
	return services
}

// deadNodeHoldsItsServices is the part of law 13 about a node that is missing.
func (k *checker) deadNodeHoldsItsServices(t *turn, plans outagePlans) {
	before, during := enforcedBy(plans.before), enforcedBy(plans.during)
	for _, s := range k.services {
		isEnforced := slices.Contains(during, s.id)
		switch {
		case len(s.pods) == 0 || !slices.Contains(before, s.id):
		case s.host == k.terminal:
			k.require(t, "dead-node-ignored", !isEnforced, "protect would enforce %s, whose node is dead", s.id)
		default:
			k.require(t, "dead-node-holds-others", isEnforced, "protect holds back %s, whose node answers: %s", s.id, plans.during.outcome())
		}
	}
}
