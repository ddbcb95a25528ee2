package release

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// checkPolicies compares the policies that select a service before and after the release.
func (c *checker) checkPolicies(service identity.Service) {
	var old *identity.Workload
	if list := c.before.workloads[service]; len(list) > 0 {
		old = list[0]
	}
	for _, w := range c.after.workloads[service] {
		var lost, open, closed []string
		for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
			switch {
			case w.HostNetwork || len(c.after.own(w, d)) > 0: // it needs no policy, or has one
			case len(c.before.own(old, d)) > 0:
				lost = append(lost, c.before.own(old, d)[0].Key().String())
			case old != nil && !strings.HasPrefix(old.ID, offline.StandInPrefix): // it had no policy before the release either
			case len(c.after.set.Selecting(w, d)) == 0:
				open = append(open, d.String())
			default:
				closed = append(closed, d.String())
			}
		}
		if list := c.lostLookups(old, w); list != nil {
			lost = append(lost, list.Key().String()+", which restricts its lookups,")
		}
		addFinding(&c.report.Lost, service, lost,
			"%s no longer selects it; keep its labels, or add a copy of the policy that selects the new ones")
		addFinding(&c.report.Open, service, open, "no policy isolates its %s")
		if len(lost) == 0 && (old == nil || strings.HasPrefix(old.ID, offline.StandInPrefix)) {
			c.checkReplaced(w, len(open) > 0)
		}
		addFinding(&c.report.Closed, service, closed, "it has no policy of its own, so its "+c.words.Namespace()+"'s policies restrict its %s")
	}
}

// addFinding adds a finding whose reason has names in place of the %s of format. It adds none without names, and no duplicate.
func addFinding(to *[]Finding, service identity.Service, names []string, format string) {
	if len(names) == 0 {
		return
	}
	reason := fmt.Sprintf(format, strings.Join(slices.Compact(names), " and "))
	finding := Finding{Service: service.String(), Reason: reason}
	if !slices.Contains(*to, finding) {
		*to = append(*to, finding)
	}
}

// suggestedTrial is long enough for a deployment and a first test.
const suggestedTrial = 30 * time.Minute

// checkNew lists a service that will be isolated and was never observed, because no manifest shows all of its calls.
func (c *checker) checkNew(service identity.Service) {
	w := c.after.workloads[service][0]
	runs := slices.ContainsFunc(c.before.workloads[service], func(old *identity.Workload) bool {
		return !strings.HasPrefix(old.ID, offline.StandInPrefix)
	})
	isolated := len(c.after.set.Selecting(w, policy.Ingress))+len(c.after.set.Selecting(w, policy.Egress)) > 0
	if runs || c.world.remembered[service.String()] || w.HostNetwork || !isolated {
		return
	}

	if !c.world.stateless { // otherwise one unknown reports the missing state
		c.addUnobserved(service)
	}

	// If the input has only policies, a policy of its own is the only sign that a service runs already.
	mayRun := len(c.world.workloads) == 0 && len(c.before.own(w, policy.Ingress)) > 0
	if !mayRun && !c.after.hasPermission(w, policy.Ingress) && !c.after.hasPermission(w, policy.Egress) {
		c.report.CutOff = append(c.report.CutOff, Finding{service.String(), "it can neither call nor be called"})
	}
}

func (c *checker) addUnobserved(service identity.Service) {
	// A host that knows no project yet would take PROJECT/NAME for a service of a namespace.
	name := service.String()
	if slices.ContainsFunc(c.before.view.Workloads, func(w *identity.Workload) bool { return directory.Project(w.Labels) != "" }) {
		name = c.words.Service(service)
	}
	c.unknowns = append(c.unknowns, declared.Unknown{
		Kind:    declared.UnknownWorkload,
		Subject: service.String(),
		Reason:  "it will be isolated and was never observed, so the calls that it does not declare may be denied",
		Command: command.Trial(suggestedTrial, name).String(),
	})
}

// hasPermission reports whether a workload's own end allows anything but DNS lookups in a direction.
func (s *state) hasPermission(w *identity.Workload, d policy.Direction) bool {
	notDNS := func(p policy.Port) bool {
		return p.Port == nil || p.Port.IntVal != identity.DNSPort || p.EndPort != nil
	}
	return len(s.set.Selecting(w, d)) == 0 || slices.ContainsFunc(s.allowRules(w, d), func(r policy.Rule) bool {
		return d == policy.Ingress || len(r.Ports) == 0 || slices.ContainsFunc(r.Ports, notDNS)
	})
}
