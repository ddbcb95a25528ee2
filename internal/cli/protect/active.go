package protect

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	activeWithin = 10 * time.Second // how long to wait after a step for all nodes to confirm its rules
	activePoll   = 250 * time.Millisecond
)

// inactive returns a blocker if the rules of a service in mode enforce are not known to be active.
func inactive(m api.ServiceMode) []Blocker {
	if status := m.Protection.Status; status != api.ProtectionUnconfirmed && status != api.ProtectionNone {
		return nil
	}
	return []Blocker{{Reason: "it is " + m.Protection.Status + ": " + m.Protection.Reason, Commands: []string{"bulkhead doctor"}}}
}

// overridden returns a blocker if a service is not in mode enforce after a step that should have put it there.
func overridden(m api.ServiceMode) []Blocker {
	if m.Mode == enforceMode {
		return nil
	}
	reason := "its mode is still " + m.Mode + "; another setting may override the step"
	return []Blocker{{Reason: reason, Commands: []string{"bulkhead mode"}}}
}

// has reports whether a policy exists in the wanted form: as a shadow or active. The policy of a trial matches either.
func (f *facts) has(key policy.Key, shadow bool) bool {
	return slices.ContainsFunc(f.policies, func(p activePolicy) bool { return p.key() == key && p.shadow() == shadow }) ||
		slices.ContainsFunc(f.trials, func(p api.Policy) bool { return activePolicy{Policy: p}.key() == key })
}

// hasAll reports whether all policies of a change exist.
func (f *facts) hasAll(c change) bool {
	for _, d := range c.docs {
		if !f.has(d.key, c.shadow) {
			return false
		}
	}
	return true
}

// awaitActive waits until the nodes report a step as active, so that the next run or a script sees its result. A
// service whose rules remain unconfirmed gets a blocker.
func (r *run) awaitActive(ctx context.Context, step *Step) error {
	// A user without access to the daemons has only ServiceGraph objects, which lag and do not report the protection.
	if r.facts.team {
		return nil
	}
	deadline := time.Now().Add(activeWithin)
	for {
		current := &facts{}
		// The raw client does not filter by namespace, which matters because a step may edit other namespaces.
		if err := current.loadPolicies(ctx, r.env.RawClient()); err != nil {
			return err
		}
		policiesActive := current.hasAll(step.change)
		modesActive := r.recheckServices(step, current.modes)
		if (policiesActive && modesActive) || time.Now().After(deadline) {
			return nil
		}
		if !cli.Sleep(ctx, activePoll) {
			return ctx.Err()
		}
	}
}

// recheckServices updates the blockers of a step's enforced services. It reports whether all services of the step are in
// their expected mode and have no blocker.
func (r *run) recheckServices(step *Step, modes []api.ServiceMode) (active bool) {
	active = true
	for _, s := range r.report.Services {
		i := slices.IndexFunc(modes, func(m api.ServiceMode) bool { return m.Service == s.Name })
		affected := step.Action == Close || slices.Contains(step.Services, s.Name)
		if i < 0 || !affected {
			continue
		}
		if s.Stage == Enforced {
			s.Blockers = overridden(modes[i])
			if s.Blockers == nil && step.Action != Close {
				s.Blockers = inactive(modes[i])
			}
		}
		if modes[i].Mode != s.Mode || len(s.Blockers) > 0 {
			active = false
		}
	}
	return active
}
