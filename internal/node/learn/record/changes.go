package record

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	maxQueuedChanges = 256      // each keeps two states in memory
	maxEdits         = 5000     // entries of each list of a change
	maxPolicyText    = 64 << 10 // bytes of both versions of a policy
	maxChangeText    = 1 << 20  // bytes of all policies of a change
)

// transition is a change that has just become the desired state.
type transition struct {
	Row           api.RecordedChange // without the node and the lists
	Before, After *desired.Snapshot
}

// PlanApplied records a plan that has a generation. Changes of Kubernetes objects have none; see AddPlan.
func (r *Recorder) PlanApplied(p *desired.Plan) {
	if g := p.Change.Generation; g != nil {
		r.AddPlan(p, api.RecordedChange{Number: g.Number, Who: g.Who})
	}
}

// AddPlan records a plan with the number and the author in row.
func (r *Recorder) AddPlan(p *desired.Plan, row api.RecordedChange) {
	row.Time, row.Cause, row.Message = p.At, p.Cause, p.Message
	if sw := p.Modes.Switch; sw != nil && !sw.Same(p.ModesBefore.Switch) && !p.Remote {
		row.Time = sw.Since // the switch applies before it becomes a plan
	}
	r.AddChange(row, p.Base().With(p.Before, p.ModesBefore), p.Base().With(p.After, p.Modes))
}

// AddChange records a change of the desired state. It leaves the comparison to the writer.
func (r *Recorder) AddChange(row api.RecordedChange, before, after *desired.Snapshot) {
	now := r.now()
	row.Time = ordered.Earlier(cmp.Or(row.Time, now), now)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addChangeLocked(row, before, after)
}

// overrides are the parts of the desired state that change without a plan, as they were last seen.
type overrides struct {
	known   bool      // the stored state has been restored
	expired time.Time // rules were expired up to this time
}

// Quarantined records a change of quarantines, unless it only restores the stored ones.
func (r *Recorder) Quarantined(who string, before, after *desired.Snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.overrides.known {
		view := r.env.Index.View()
		r.addChangeLocked(api.RecordedChange{Time: r.now(), Cause: "quarantine", Who: who}, before.At(view), after.At(view))
	}
}

// followOverridesLocked records the expiry of rules.
func (r *Recorder) followOverridesLocked() {
	s, last := r.desired.Snapshot(), r.overrides
	r.overrides = overrides{true, s.Policies.Time}
	if !last.known {
		return
	}

	if ended := s.Policies.Ended(s.Policies.Time); ended > s.Policies.Ended(last.expired) {
		x := s.Policies.Expiries[ended-1]
		wasActive := s.Policies.ByRef[x.PolicyRef].Applied.Before(x.At)
		if before, err := s.Policies.At(last.expired); err == nil && wasActive {
			r.addChangeLocked(api.RecordedChange{Time: x.At, Cause: "expiry"}, s.With(before, s.Modes), s)
		}
	}
}

func (r *Recorder) addChangeLocked(row api.RecordedChange, before, after *desired.Snapshot) {
	if !r.enabled() {
		return
	}
	row.Time, row.Node = stamp(row.Time), r.env.Config.Node
	if len(r.changes) >= maxQueuedChanges {
		r.addGapLocked(lostChange(row, api.GapLost))
		return
	}
	r.changes = append(r.changes, transition{row, before, after})
	routine.Wake(r.wake)
}

func lostChange(row api.RecordedChange, reason string) api.Gap {
	return api.Gap{Time: row.Time, Last: row.Time, Reason: reason, Affects: api.RecordChanges, Count: 1}
}

// describe returns the row of a change.
func (c transition) describe() api.RecordedChange {
	row := c.Row
	row.Edits = slices.Concat(c.overrideEdits(), c.policyEdits(), c.modeEdits())
	row.Modes = c.resultingModes()
	row.Widened = c.widened()

	row.Truncated = max(len(row.Edits), len(row.Modes)) > maxEdits
	row.Edits = row.Edits[:min(len(row.Edits), maxEdits)]
	row.Modes = row.Modes[:min(len(row.Modes), maxEdits)]
	return row
}

func (c transition) policyEdits() (out []api.RecordedEdit) {
	before, after := c.Before.Policies, c.After.Policies
	if before == after {
		return nil
	}

	budget := maxChangeText
	for _, x := range state.DiffPolicies(before.ByRef, after.ByRef) {
		e := api.RecordedEdit{Kind: x.Kind, Namespace: x.Namespace, Name: x.Name, Shadow: x.Shadow}
		switch {
		case x.Before == nil:
			e.What, e.After = "created", x.After.Text
		case x.After == nil:
			e.What, e.Before = "removed", x.Before.Text
		default:
			e.What, e.Before, e.After = "changed", x.Before.Text, x.After.Text
		}
		if limit := min(maxPolicyText, budget); len(e.Before)+len(e.After) > limit {
			e.Partial = true
			e.Before, e.After = differingLines(e.Before, e.After, limit)
		}
		budget -= len(e.Before) + len(e.After)
		out = append(out, e)
	}

	for i := before.Ended(before.Time); before.Full == after.Full && i < before.Ended(after.Time); i++ {
		x := before.Expiries[i]
		out = append(out, api.RecordedEdit{Kind: x.Kind, Namespace: x.Namespace, Name: x.Name, Shadow: x.Shadow, What: "expired", Before: x.Rule})
	}
	return out
}

// differingLines omits the common lines at the start and the end of two texts. It returns nothing beyond limit bytes.
func differingLines(a, b string, limit int) (string, string) {
	for line := range strings.Lines(a) {
		if !strings.HasPrefix(b, line) {
			break
		}
		a, b = a[len(line):], b[len(line):]
	}

	lastLine := func(s string) string { return s[strings.LastIndexByte(s[:len(s)-1], '\n')+1:] }
	for a != "" && b != "" && lastLine(a) == lastLine(b) {
		n := len(lastLine(a))
		a, b = a[:len(a)-n], b[:len(b)-n]
	}
	if len(a)+len(b) > limit {
		return "", ""
	}
	return strings.Clone(a), strings.Clone(b)
}

// modeEdits returns the settings of commands and of Namespaces.
func (c transition) modeEdits() (out []api.RecordedEdit) {
	before, after := c.Before.Modes, c.After.Modes
	text := func(m *policy.Mode) string {
		if m == nil {
			return ""
		}
		return m.String()
	}
	for _, x := range state.DiffModes(before.Lifted(), after.Lifted()) {
		out = appendEdit(out, api.EditMode, x.Service, text(x.Before), text(x.After))
	}

	label := func(m *state.Modes, s identity.Service) string {
		if mode, set := m.Labels[s.Namespace][s.Name]; set {
			return mode.String()
		}
		return ""
	}
	for _, namespace := range keysOf(before.Labels, after.Labels) {
		for _, name := range keysOf(before.Labels[namespace], after.Labels[namespace]) {
			s := identity.Service{Namespace: namespace, Name: name}
			out = appendEdit(out, api.EditModeLabel, s, label(before, s), label(after, s))
		}
	}
	return out
}

// overrideEdits returns the changes of the emergency switch and of quarantines.
func (c transition) overrideEdits() []api.RecordedEdit {
	position := map[bool]string{true: "on", false: "off"}
	out := appendEdit(nil, api.EditSwitch, state.All, position[c.Before.Emergency()], position[c.After.Emergency()])

	reason := state.QuarantineReason
	seen := map[state.QuarantineTarget]bool{}
	for _, o := range slices.Concat(c.Before.Ordered.List(), c.After.Ordered.List()) {
		if t := o.QuarantineTarget; !seen[t] {
			seen[t] = true
			name := identity.Service{Namespace: t.Namespace, Name: t.Name}
			out = appendEdit(out, api.EditQuarantine, name, reason(c.Before.Ordered.Sets()[t]), reason(c.After.Ordered.Sets()[t]))
		}
	}
	for _, id := range keysOf(c.Before.Quarantines, c.After.Quarantines) {
		if w := c.After.View.Workload(id); w != nil {
			name := identity.Service{Namespace: w.Namespace, Name: w.Name}
			out = appendEdit(out, api.EditQuarantine, name, reason(c.Before.Quarantines[id]), reason(c.After.Quarantines[id]))
		}
	}
	return out
}

// appendEdit appends an edit if the values differ.
func appendEdit(list []api.RecordedEdit, kind string, name identity.Service, before, after string) []api.RecordedEdit {
	if before == after {
		return list
	}
	return append(list, api.RecordedEdit{Kind: kind, Namespace: name.Namespace, Name: name.Name, Before: before, After: after})
}

func keysOf[M ~map[string]V, V any](a, b M) []string {
	return ordered.Union(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
}
