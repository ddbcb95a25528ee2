package unprotected

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// loss has the findings whose causes this daemon has seen in the Kubernetes API.
type loss struct {
	state    *state.State
	findings []finding

	pods      population
	commanded map[api.PolicyName]string // the modes that commands have set just before it
	overruled map[api.PolicyName]string // the versions of policies and modes that commands have replaced since it began

	// What the undos lead to, as far as they are known. The maps only grow.
	after      *state.State
	restricted map[*identity.Workload]parts // the pods whose deleted policies may have to return, with the parts that they gain
	restored   map[api.PolicyName]string    // the policies and modes that the undos write
}

func (l loss) began() time.Time {
	return slices.MinFunc(l.findings, func(a, b finding) int { return a.began.Compare(b.began) }).began
}

// undoing returns the commands that revert the changes behind a loss. There are none unless they restore all of it, revert
// nothing else, and break no call. If only some new services stand against them, it returns those.
func (w *Watcher) undoing(ctx context.Context, l loss) (list []advice.Advice, newcomers []finding) {
	if len(l.findings) == 0 || len(l.findings) <= maxNamed && !slices.ContainsFunc(l.findings, l.needsUndo) {
		return nil, nil
	}
	l.pods = w.populationOf(l.state)
	l.commanded, l.overruled = map[api.PolicyName]string{}, map[api.PolicyName]string{}
	l.restricted, l.restored = map[*identity.Workload]parts{}, map[api.PolicyName]string{}

	// Restoring the policies of one pod can restrict another.
	for read := (journals{}); ; {
		steps, later := w.undosFor(ctx, read, l)
		if len(steps) == 0 || len(steps) > maxNamed { // an alert would list only a part, which could block calls
			return nil, nil
		}
		if l.after = steps.applyTo(l.state); l.after == nil {
			return nil, nil
		}

		known := len(l.restricted) + len(l.restored)
		maps.Copy(l.restored, steps.values())
		restricted := w.restrictedByUndos(ctx, l, steps)
		for _, f := range restricted {
			l.restricted[f.workloads[0]] |= f.lost &^ f.now.active()
		}
		if len(l.restricted)+len(l.restored) > known {
			continue
		}
		if slices.ContainsFunc(steps, func(u undo) bool { return u.isPartial }) || w.outlastsUndos(l) {
			return nil, nil
		}

		if list = w.checkedUndos(l, restricted, steps, later); len(list) > 0 {
			newcomers = w.newcomersAmong(ctx, l, restricted)
		}
		if len(newcomers) > 0 {
			return nil, newcomers
		}
		return list, nil
	}
}

// outlastsUndos reports whether a pod would still lack something after the undos, although its labels are unchanged.
// What a later command has taken does not count.
func (w *Watcher) outlastsUndos(l loss) bool {
	withoutCommands := cmp.Or(withValues(l.after, l.overruled), l.after)
	return slices.ContainsFunc(l.findings, func(f finding) bool {
		r := w.records[f.subject]
		return slices.ContainsFunc(f.present, func(x *identity.Workload) bool {
			remaining := f.lostBy[x] & r.lostBy(l.after, f.subject, x) & r.lostBy(withoutCommands, f.subject, x)
			return remaining != 0 && r.labeled(x).SameLabels(x)
		})
	})
}

// checkedUndos returns the commands of some undos, or nil if they may break a call. The comparison is costly, so it is kept.
func (w *Watcher) checkedUndos(l loss, restricted []finding, steps undos, later rewind) []advice.Advice {
	digest := sha256.New()
	fmt.Fprintln(digest, storedNames(l.findings), steps.advice())
	for _, f := range restricted {
		fmt.Fprintln(digest, f.Service, f.workloads[0].Labels)
	}
	key := string(digest.Sum(nil))

	list, isKnown := w.reads.undos[key]
	if !isKnown && !w.enforcesUntried(l, restricted, later) {
		list = steps.inSafeOrder(l.state, l.after, l.pods.in(steps.namespaces()...)).advice()
	}
	w.reads.undos[key] = list
	return slices.Clone(list)
}

// undosFor returns the undos that end a loss and restore the deleted policies of the restricted pods, newest first, and their result.
func (w *Watcher) undosFor(ctx context.Context, read journals, l loss) (undos, rewind) {
	began := l.began()

	var concerned []string
	for _, f := range l.findings {
		concerned = append(concerned, f.Namespace)
	}
	for x := range l.restricted {
		concerned = append(concerned, x.Namespace)
	}

	var undone, settled edits // the edits that the advice reverts, and those that must stay or need no undo
	var steps undos
	later := newRewind(l.state.Policies.Set)
	for _, c := range w.changesIn(ctx, read, concerned...) {
		// A policy that only allows may be deleted shortly before the one that isolates. Without it, calls would break.
		if began.Sub(c.time) >= sameCause {
			break
		}
		l.noteCommands(c, began)
		settled.add(c.byCommands)
		later.keep(c.byCommands)
		restored, inEffect := c.byTools.where(func(_ int, w write) bool { return later.isRestored(w) })
		settled.add(restored)
		part, rest := w.split(l, inEffect, c.time, later)
		if slices.ContainsFunc(part.writes(), later.losesReplacement) {
			return nil, later // the policy could return only after that undo, and its calls would be blocked until then
		}
		_, open := part.where(func(_ int, w write) bool { return later.isReplaced(w) })
		if len(open.policies)+len(open.modes) == 0 {
			later.keep(c.byTools)
			continue
		}

		step, kept := w.undoOf(l, c, part, rest)
		if !later.revert(step.reverts) {
			return nil, later
		}
		later.keep(kept)
		undone.add(open)
		step.isCause = slices.ContainsFunc(l.findings, func(f finding) bool { return f.isCausedBy(open) })
		steps = append(steps, step)
	}

	remains := func(c cause) bool { return !c.overlaps(undone) && !c.overlaps(settled) }
	if slices.ContainsFunc(l.findings, func(f finding) bool { return !f.isCausedBy(undone) || slices.ContainsFunc(f.causes, remains) }) {
		return nil, later
	}
	return steps, later
}

// noteCommands adds the writes of commands in a change to those of the later changes.
func (l loss) noteCommands(c attributed, began time.Time) {
	for _, w := range c.byCommands.writes() {
		_, hasLater := l.commanded[w.PolicyName]
		switch isMode := w.Kind == ""; {
		case !c.time.Before(began):
			l.overruled[w.PolicyName] = w.before
		case isMode && !hasLater:
			l.commanded[w.PolicyName] = w.mode
		}
	}
}

// attributed is a change of objects. The undo of its number reverts only the edits of other tools.
type attributed struct {
	number              uint64
	time                time.Time
	byCommands, byTools edits
	commands            []*policyhistory.Entry // of each edit in byCommands
}

// changesIn returns the changes that can be undone, newest first. It divides their edits in some namespaces as the plugin does
// for an undo.
func (w *Watcher) changesIn(ctx context.Context, read journals, namespaces ...string) (out []attributed) {
	h, commands := w.objectHistory(ctx), w.commandsIn(ctx, read, namespaces...)
	causes := policyhistory.CausesOf(slices.Concat(h.Changes, h.Earlier), commands)
	for i, c := range h.Changes {
		byCommands, byTools := edits{c.Policies, c.Modes}.where(func(j int, _ write) bool { return causes[i][j] != nil })
		authors := slices.DeleteFunc(causes[i], func(e *policyhistory.Entry) bool { return e == nil })
		out = append(out, attributed{c.Number, c.Time, byCommands, byTools, authors})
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
