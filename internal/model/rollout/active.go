package rollout

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// inactive returns a blocker if the rules of a service in mode enforce are not known to be active, or do not isolate it.
func inactive(m api.ServiceMode) []Blocker {
	if hasGap(m) {
		b := because(Sayf("it does not count as enforced: %s", terminal.Message(m.Restrictions.Gap)))
		b.Remedies = remedies(literal(advice.Inspect, "bulkhead status"))
		return []Blocker{b}
	}
	if !state.InDoubt(m.Protection) {
		return nil
	}
	p := m.Protection
	b := because(Sayf("it is %s: %s", p.Status, terminal.Message(p.Reason)))
	b.Remedies, b.state = remedies(literal(advice.Inspect, "bulkhead doctor")), p.Status
	return []Blocker{b}
}

// overridden returns a blocker if a service is not in mode enforce after a step that should have put it there.
func overridden(m api.ServiceMode) []Blocker {
	if m.Mode == enforceMode {
		return nil
	}
	reason := "its mode is still " + m.Mode + "; another setting may override the change"
	return []Blocker{{Reason: reason, Remedies: remedies(literal(advice.Inspect, "bulkhead mode"))}}
}

// has reports whether a policy exists in the wanted form: as a shadow or active. The policy of a trial matches either.
func (f *Facts) has(key policy.Key, shadow bool) bool {
	return slices.ContainsFunc(f.Policies, func(p ActivePolicy) bool { return p.Key() == key && p.Shadow() == shadow }) ||
		slices.ContainsFunc(f.Trials, func(p api.Policy) bool { return ActivePolicy{Policy: p}.Key() == key })
}

// shows reports whether a document has taken effect.
func (f *Facts) shows(d Document, shadow bool) bool {
	if d.Edit == nil {
		return f.has(d.Key, shadow)
	}
	active, wanted := f.active(d.Key), ParseOne(d.Text)
	if active == nil || wanted == nil {
		return active == nil && wanted == nil
	}
	return policytext.SameRules(active.parsed, wanted)
}

// HasAll reports whether all policies of a change are as it leaves them.
func (f *Facts) HasAll(c Change) bool {
	for _, d := range c.Docs {
		if !f.shows(d, c.Shadow) {
			return false
		}
	}
	return true
}

// RecheckServices updates the blockers of a step's enforced services. It reports whether all services of the step are in
// their expected mode and have no blocker.
func (r *Run) RecheckServices(step *Step, modes []api.ServiceMode) (active bool) {
	active = true
	for _, s := range r.Report.Services {
		i := slices.IndexFunc(modes, func(m api.ServiceMode) bool { return m.Service == s.Name })
		affected := slices.Contains(step.closes, s.Name) || slices.Contains(step.Services, s.Name)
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
