package unprotected

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// loss has the findings whose causes this daemon has seen in the Kubernetes API.
type loss struct {
	state    *state.State
	findings []finding

	before     *policy.Set // the policies until it began
	bystanders []finding   // one for each pod to which the undos return protection
}

// undoing returns the commands that revert the changes behind a loss. It returns nil unless they restore all of it, revert
// nothing else, and break no call.
func (w *Watcher) undoing(ctx context.Context, l loss) []advice.Advice {
	if len(l.findings) == 0 || len(l.findings) <= maxNamed && !slices.ContainsFunc(l.findings, l.needsUndo) {
		return nil
	}
	l.before = w.setBefore(l)

	// Restoring the policies of a bystander can add another.
	for read := (journals{}); ; {
		steps, later := w.undosFor(ctx, read, l)
		if len(steps) == 0 || len(steps) > maxNamed { // a part of them could restore an isolation without its permissions
			return nil
		}
		after := steps.applyTo(l.state)
		if after == nil {
			return nil
		}
		if all := w.bystandersOf(ctx, l, steps, after); len(all) > len(l.bystanders) {
			l.bystanders = all
			continue
		}

		key := fmt.Sprint(storedNames(l.findings), storedNames(l.bystanders), steps.advice())
		if _, isKnown := w.reads.undos[key]; !isKnown {
			w.reads.undos[key] = w.checkedUndos(l, steps, later, after)
		}
		return slices.Clone(w.reads.undos[key])
	}
}

// checkedUndos returns the commands of some undos, or nil if they may break a call.
func (w *Watcher) checkedUndos(l loss, steps undos, later rewind, after *state.State) []advice.Advice {
	if w.enforcesUntried(l, later, after.Policies.Set) {
		return nil
	}
	var pods []*identity.Workload
	for _, f := range slices.Concat(l.findings, l.bystanders) {
		pods = append(pods, f.workloads...)
	}
	return steps.inSafeOrder(l.state, after, pods).advice()
}

// undosFor returns the undos that end a loss and restore the deleted policies of its bystanders, newest first, and their result.
func (w *Watcher) undosFor(ctx context.Context, read journals, l loss) (undos, rewind) {
	began := slices.MinFunc(l.findings, func(a, b finding) int { return a.began.Compare(b.began) }).began

	var concerned []string
	for _, f := range slices.Concat(l.findings, l.bystanders) {
		concerned = append(concerned, f.Namespace)
	}

	var undone, settled edits // the edits that the advice reverts, and those that must stay or need no undo
	var steps undos
	later := newRewind(l.state.Policies.Set)
	for _, c := range w.changesIn(ctx, read, concerned...) {
		// A policy that only allows may be deleted shortly before the one that isolates. Without it, calls would break.
		if c.time.Before(began.Add(-sameCause)) {
			break
		}
		settled.add(c.byCommands)
		later.keep(c.byCommands)
		restored, inEffect := c.byTools.where(func(_ int, w write) bool { return later.isRestored(w) })
		settled.add(restored)
		part, rest := l.split(inEffect, later)
		if slices.ContainsFunc(part.writes(), later.losesReplacement) {
			return nil, later // the policy could return only after that undo, and its calls would be blocked until then
		}
		_, open := part.where(func(_ int, w write) bool { return later.isReplaced(w) })
		if len(open.policies)+len(open.modes) == 0 {
			later.keep(c.byTools)
			continue
		}

		line, reverted, kept := command.Undo(c.number), c.byTools, edits{}
		if others := w.unrelated(l, rest).namespaces(); len(others) > 0 {
			namespaces := part.namespaces()
			if len(namespaces) > 1 || namespaces[0] == "" || slices.Contains(others, namespaces[0]) {
				return nil, later
			}
			line = line.In(namespaces[0])
			reverted, kept = c.byTools.where(func(_ int, w write) bool { return w.Namespace == namespaces[0] })
		}
		if !later.revert(reverted) {
			return nil, later
		}
		later.keep(kept)
		undone.add(open)

		steps = append(steps, undo{
			advice:  advice.Advice{Command: line.String(), Purpose: advice.Undo, Change: c.number},
			reverts: reverted,
			isCause: slices.ContainsFunc(l.findings, func(f finding) bool { return f.isCausedBy(open) }),
		})
	}

	remains := func(c cause) bool { return !c.overlaps(undone) && !c.overlaps(settled) }
	if slices.ContainsFunc(l.findings, func(f finding) bool { return !f.isCausedBy(undone) || slices.ContainsFunc(f.causes, remains) }) {
		return nil, later
	}
	return steps, later
}

// attributed is a change of objects. The undo of its number reverts only the edits of other tools.
type attributed struct {
	number              uint64
	time                time.Time
	byCommands, byTools edits
}

// changesIn returns the changes that can be undone, newest first. It divides their edits in some namespaces as the plugin does
// for an undo.
func (w *Watcher) changesIn(ctx context.Context, read journals, namespaces ...string) (out []attributed) {
	h, commands := w.objectHistory(ctx), w.commandsIn(ctx, read, namespaces...)
	causes := policyhistory.CausesOf(slices.Concat(h.Changes, h.Earlier), commands)
	for i, c := range h.Changes {
		byCommands, byTools := edits{c.Policies, c.Modes}.where(func(j int, _ write) bool { return causes[i][j] != nil })
		out = append(out, attributed{c.Number, c.Time, byCommands, byTools})
	}
	return out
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

// managedCauses names the edited policies behind a loss that undo refuses to change, each with its manager, and returns their
// namespaces. Undo does create a deleted policy again.
func (w *Watcher) managedCauses(ctx context.Context, l loss) (list []string, namespaces map[string]bool) {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()

	// A cause has all edits that arrived together, also those of other teams. Many findings share it.
	shared := map[uint64][]api.PolicyEdit{}
	sharing := map[uint64]map[string][]*identity.Workload{} // by namespace, and all of them under ""
	for _, f := range slices.DeleteFunc(slices.Clone(l.findings), func(f finding) bool { return !l.needsUndo(f) }) {
		for _, c := range f.causes {
			if len(c.policies) == 0 {
				continue
			}
			if sharing[c.serial] == nil {
				shared[c.serial], sharing[c.serial] = c.policies, map[string][]*identity.Workload{}
			}
			for _, namespace := range []string{f.Namespace, ""} {
				sharing[c.serial][namespace] = append(sharing[c.serial][namespace], f.lacking()...)
			}
		}
	}
	affected := map[api.PolicyEdit][]*identity.Workload{}
	for serial, list := range shared {
		for _, e := range list {
			affected[e] = append(affected[e], sharing[serial][e.Namespace]...)
		}
	}

	namespaces = map[string]bool{}
	for e, workloads := range affected {
		key, name := policy.Key(e.PolicyName), api.PolicyText{PolicyName: e.PolicyName}
		p := cmp.Or(l.state.Policies.Set.Find(key), l.state.Policies.Set.FindShadow(key))
		if p == nil || policyhistory.SameVersion(p.Text, e.Before) {
			continue
		}
		before, after := setOf(name, e.Before), setOf(name, p.Text)
		if !slices.ContainsFunc(workloads, func(x *identity.Workload) bool { return len(before.Applying(x))+len(after.Applying(x)) > 0 }) {
			continue
		}
		if tool := w.managerOf(ctx, e, p.Text); tool != "" {
			list, namespaces[e.Namespace] = append(list, key.String()+" is managed by "+tool), true
		}
	}
	return ordered.Union(list), namespaces
}

func (f finding) isCausedBy(e edits) bool {
	return slices.ContainsFunc(f.causes, func(c cause) bool { return c.overlaps(e) })
}
