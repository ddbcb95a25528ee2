package story

import (
	"slices"
	"syscall"
)

func init() {
	// The user forgets a node whose daemon is only dead, and follows the advice of status to let it rejoin.
	actions["forget-node"] = &action{name: "forget-node", take: (*player).forgetNode}
}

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
	defer p.hideDaemon()()
	return p.dryProtect()
}

// hideDaemon makes the commands use another daemon than that of the user's node.
func (p *player) hideDaemon() (restore func()) {
	c, exec := p.engine.(*cluster), pathOf(daemonPod(p.terminal))+"/exec"
	c.daemons.Delete(exec)
	return func() { c.daemons.Store(exec, p.terminal.socket()) }
}

func (p *player) forgetNode([]string) {
	if !p.plansAcrossOutage() || p.partitioned {
		return
	}
	var readmit advice
	var followed *command
	t := p.turn("forget-node", func(t *turn) {
		p.withoutDaemon(t, syscall.SIGKILL, func() {
			defer p.hideDaemon()()
			await("the node to count as dead", func() (any, bool) {
				c := p.execute("cluster", "forget", p.terminal.name(), "--yes")
				return c.outcome(), c.code == 0
			})
			await("status to advise the readmission", func() (any, bool) {
				c := p.execute("status")
				readmit = find(p.adviceOf(c), func(a advice) bool { return a.Purpose == "readmit" })
				return c.outcome(), readmit.Command != ""
			})
			followed = p.executeNoted(readmit.parts()[0]...)
		})
		p.awaitMember(p.terminal)
	})

	// The calls of the node's services show whether the other nodes know its workloads again.
	whole := &turn{verb: "readmit", before: t.before, after: t.after, command: followed}
	calls := filter(p.calls(), func(x call) bool { return p.observed[x] })
	whole.after = whole.after.withResults(p.turn("traffic", func(t *turn) { p.makeCalls(t, calls) }).sent)
	p.checkLaw(15, func(k *checker) {
		k.require(whole, "readmit-fails", followed.code == 0, "got %s", followed.outcome())
		k.adviceIsTrue(whole, readmit)
	})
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
	for _, s := range plans.during.listed() {
		for _, raw := range s.Blockers {
			b := decodeAs[object](raw)
			k.require(t, "dead-node-advice", b["risk"] != "incomplete" || len(adviceIn(b)) > 0, "the blocker of %s has no advice: %s", s.name(), raw)
		}
	}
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
