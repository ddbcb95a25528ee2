package unprotected

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// loss has the findings whose causes this daemon has seen in the Kubernetes API.
type loss struct {
	state    *state.State
	findings []finding
}

// undoing returns the commands that revert the changes behind a loss. It returns nil unless they restore all of it and revert
// nothing else. Permissions return before the isolation, so that no call breaks between two commands.
func (w *Watcher) undoing(ctx context.Context, l loss) []advice.Advice {
	if len(l.findings) == 0 || len(l.findings) <= maxNamed && !slices.ContainsFunc(l.findings, l.needsUndo) {
		return nil
	}
	began := slices.MinFunc(l.findings, func(a, b finding) int { return a.began.Compare(b.began) }).began

	var undone edits
	var permissions, causes []advice.Advice
	read := journals{}
	for _, c := range w.hooks.Changes(ctx) {
		// A policy that only allows may be deleted shortly before the one that isolates. Without it, calls would break.
		if c.Time.Before(began.Add(-sameCause)) {
			continue
		}
		part, namespaces, others := l.split(c)
		if len(namespaces) == 0 {
			continue
		}
		isSettled := w.isSettled(ctx, read, part, undone, c.Time)
		undone.policies, undone.modes = append(undone.policies, part.policies...), append(undone.modes, part.modes...)
		if isSettled {
			continue
		}

		undo := command.Undo(c.Number)
		if len(others) > 0 {
			if len(namespaces) > 1 || namespaces[0] == "" || others[namespaces[0]] {
				return nil
			}
			undo = undo.In(namespaces[0])
		}
		step := advice.Advice{Command: undo.String(), Purpose: advice.Undo, Change: c.Number}
		if slices.ContainsFunc(l.findings, func(f finding) bool { return f.isCausedBy(part) }) {
			causes = append(causes, step)
		} else {
			permissions = append(permissions, step)
		}
	}

	for _, f := range l.findings {
		if slices.ContainsFunc(f.causes, func(c cause) bool { return !c.overlaps(undone) }) {
			return nil
		}
	}
	return append(permissions, causes...)
}

// isSettled reports whether a change shortly before a loss must not be undone: a later change has repeated its edits, or a
// command has made them.
func (w *Watcher) isSettled(ctx context.Context, read journals, c, later edits, at time.Time) bool {
	for _, e := range c.policies {
		repeatsIt := func(o api.PolicyEdit) bool { return o.PolicyName == e.PolicyName && o.Removed }
		if !e.Removed {
			return false
		}
		if !slices.ContainsFunc(later.policies, repeatsIt) && !w.isDeletedByPlugin(ctx, read, e.PolicyName, at.Add(-sameCause)) {
			return false
		}
	}
	return !slices.ContainsFunc(c.modes, func(e api.ModeEdit) bool { return !slices.Contains(later.modes, e) })
}

// needsUndo is false for a service that has lost only its mode, to a value that was written. Its author may be a controller
// that owns the value, which undo would refuse to change.
func (l loss) needsUndo(f finding) bool {
	setsMode := func(e api.ModeEdit) bool { return e.Mode != "" }
	keepsAnnotation := func(e api.PolicyEdit) bool {
		p := l.state.Policies.Set.Find(policy.Key(e.PolicyName))
		return p != nil && p.Annotations[policy.WorkloadModeAnnotation] != ""
	}
	writesMode := func(c cause) bool {
		return slices.ContainsFunc(c.modes, setsMode) || slices.ContainsFunc(c.policies, keepsAnnotation)
	}
	return f.lost&^f.now.written != 0 || !slices.ContainsFunc(f.causes, writesMode)
}

// edits are those of a change of objects.
type edits struct {
	policies []api.PolicyEdit
	modes    []api.ModeEdit
}

func (e edits) overlaps(other edits) bool {
	return slices.ContainsFunc(e.policies, func(x api.PolicyEdit) bool { return slices.Contains(other.policies, x) }) ||
		slices.ContainsFunc(e.modes, func(x api.ModeEdit) bool { return slices.Contains(other.modes, x) })
}

func (f finding) isCausedBy(e edits) bool {
	return slices.ContainsFunc(f.causes, func(c cause) bool { return c.overlaps(e) })
}

// split returns the edits of a change that are a part of the loss, their namespaces, and those of the other edits.
func (l loss) split(c api.ObjectChange) (part edits, namespaces []string, others map[string]bool) {
	own, others := map[string]bool{}, map[string]bool{}
	for _, e := range c.Policies {
		before := setOf(api.PolicyText{PolicyName: e.PolicyName}, e.Before)
		applies := func(x *identity.Workload) bool { return len(before.Applying(x)) > 0 }
		restricts := func(x *identity.Workload) bool { return applies(x) && l.state.Enforces(x) }
		current := l.state.Policies.Set.Find(policy.Key(e.PolicyName))
		isPart := slices.ContainsFunc(l.findings, func(f finding) bool {
			concerns := slices.ContainsFunc(f.workloads, applies) || f.isOpenedBy(current)
			return concerns && (e.Removed || f.isCausedBy(edits{policies: []api.PolicyEdit{e}}))
		})

		switch {
		case isPart:
			part.policies, own[e.Namespace] = append(part.policies, e), true
		case e.Removed && e.Namespace != "" && !slices.ContainsFunc(l.state.View.In(e.Namespace), restricts):
			// Its service does not run or is not enforced. It has no finding, and restoring its policy blocks no call.
		default:
			others[e.Namespace] = true
		}
	}

	for _, e := range c.Modes {
		isPart := slices.ContainsFunc(l.findings, func(f finding) bool {
			return f.Namespace == e.Namespace && f.now.mode != policy.Enforce && f.isCausedBy(edits{modes: []api.ModeEdit{e}})
		})
		if isPart && e.Mode != policy.Enforce.String() {
			part.modes, own[e.Namespace] = append(part.modes, e), true
		} else {
			others[e.Namespace] = true
		}
	}
	return part, slices.Sorted(maps.Keys(own)), others
}
