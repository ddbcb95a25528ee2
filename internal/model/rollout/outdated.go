package rollout

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Outdated names a policy or mode that a step would replace, promote or enforce, and that is no longer as it was
// when the step was planned. It returns "" if there is none.
func (r *Run) Outdated(step *Step, now *Facts) string {
	f := r.Facts
	written := map[policy.Key]bool{}
	for _, d := range step.Change.Docs {
		written[d.Key] = d.Edit == nil // an edit names its version itself
	}
	versions := map[state.PolicyRef][2]string{}
	for i, facts := range []*Facts{f, now} {
		for _, p := range facts.Policies {
			inStep := func(service string) bool { return slices.Contains(step.Services, service) }
			if written[p.Key()] || (step.Action == Enforce && !p.Shadow() && len(p.Selects) == 1 && inStep(p.Selects[0])) {
				name := state.PolicyRef{Key: p.Key(), Shadow: p.Shadow()}
				both := versions[name]
				both[i] = p.YAML
				versions[name] = both
			}
		}
	}
	// A shadow or a mode leaves the active policy as it is, so an earlier step of the run may have edited that.
	for _, earlier := range r.Report.Steps {
		for _, d := range earlier.Change.Docs {
			name := state.PolicyRef{Key: d.Key}
			both, found := versions[name]
			editedEarlier := found && earlier.Taken() && !earlier.Change.Shadow
			leavesActive := step.Change.Shadow || !written[d.Key]
			if editedEarlier && leavesActive {
				versions[name] = [2]string{d.Text, both[1]}
			}
		}
	}
	byName := func(a, b state.PolicyRef) int { return strings.Compare(a.String(), b.String()) }
	for _, name := range slices.SortedFunc(maps.Keys(versions), byName) {
		if both := versions[name]; both[0] != both[1] && !policytext.SameVersion(ParseOne(both[0]), ParseOne(both[1])) {
			if name.Shadow {
				return "the shadow of " + f.Words.Policy(name.Key)
			}
			return f.Words.Policy(name.Key)
		}
	}

	modes := map[string]string{}
	for _, m := range f.Modes {
		modes[m.Service] = m.Mode
	}
	for _, m := range now.Modes {
		changed := modes[m.Service] != "" && modes[m.Service] != m.Mode && m.Mode != step.Change.Mode
		if changed && step.Action != Close && slices.Contains(step.Change.Services, m.Service) {
			return "the mode of " + f.Words.Name(m.Service)
		}
	}
	return ""
}
