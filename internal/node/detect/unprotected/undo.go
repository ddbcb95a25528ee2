package unprotected

import (
	"cmp"
	"context"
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
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// loss has the findings whose causes this daemon has seen in the Kubernetes API.
type loss struct {
	state    *state.State
	findings []finding
	now      time.Time

	unnamed    []finding // see unnamedLosses
	bystanders []finding // those of them to which the undos may return protection
}

// undoing returns the commands that revert the changes behind a loss. It returns nil unless they restore all of it and revert
// nothing else. Permissions return before the isolation, so that no call breaks between two commands.
func (w *Watcher) undoing(ctx context.Context, l loss) []advice.Advice {
	if len(l.findings) == 0 || len(l.findings) <= maxNamed && !slices.ContainsFunc(l.findings, l.needsUndo) {
		return nil
	}
	l.unnamed = w.unnamedLosses(l)

	// Restoring the policies of a bystander can add another.
	read := journals{}
	list, undos := w.undosFor(ctx, read, l)
	for len(list) > 0 {
		all := w.bystandersOf(ctx, l, undos)
		if len(all) <= len(l.bystanders) {
			break
		}
		l.bystanders = all
		list, undos = w.undosFor(ctx, read, l)
	}
	if len(list) == 0 {
		return nil
	}

	key := fmt.Sprint(storedNames(l.findings), storedNames(l.bystanders), list)
	if _, isKnown := w.reads.untried[key]; !isKnown {
		w.reads.untried[key] = w.enforcesUntried(l, undos)
	}
	if w.reads.untried[key] {
		return nil
	}
	return list
}

// undosFor returns the commands that end a loss and restore the deleted policies of its bystanders, and their result.
func (w *Watcher) undosFor(ctx context.Context, read journals, l loss) ([]advice.Advice, rewind) {
	began := slices.MinFunc(l.findings, func(a, b finding) int { return a.began.Compare(b.began) }).began

	var concerned []string
	for _, f := range slices.Concat(l.findings, l.bystanders) {
		concerned = append(concerned, f.Namespace)
	}

	var undone, settled edits // the edits that the advice reverts, and those that must stay or need no undo
	var permissions, causes []advice.Advice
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
		part, namespaces, others := l.split(inEffect, later)
		if slices.ContainsFunc(part.writes(), later.losesReplacement) {
			return nil, later // the policy could return only after that undo, and its calls would be blocked until then
		}
		_, open := part.where(func(_ int, w write) bool { return later.isReplaced(w) })
		if len(open.policies)+len(open.modes) == 0 {
			later.keep(c.byTools)
			continue
		}

		undo, reverted, kept := command.Undo(c.number), c.byTools, edits{}
		if len(others) > 0 {
			if len(namespaces) > 1 || namespaces[0] == "" || others[namespaces[0]] {
				return nil, later
			}
			undo = undo.In(namespaces[0])
			reverted, kept = c.byTools.where(func(_ int, w write) bool { return w.Namespace == namespaces[0] })
		}
		if !later.revert(reverted) {
			return nil, later
		}
		later.keep(kept)
		undone.add(open)

		step := advice.Advice{Command: undo.String(), Purpose: advice.Undo, Change: c.number}
		if slices.ContainsFunc(l.findings, func(f finding) bool { return f.isCausedBy(open) }) {
			causes = append(causes, step)
		} else {
			permissions = append(permissions, step)
		}
	}

	remains := func(c cause) bool { return !c.overlaps(undone) && !c.overlaps(settled) }
	if slices.ContainsFunc(l.findings, func(f finding) bool { return !f.isCausedBy(undone) || slices.ContainsFunc(f.causes, remains) }) {
		return nil, later
	}
	return append(permissions, causes...), later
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

// edits are those of a change of objects.
type edits struct {
	policies []api.PolicyEdit
	modes    []api.ModeEdit
}

func (e *edits) add(more edits) {
	e.policies, e.modes = append(e.policies, more.policies...), append(e.modes, more.modes...)
}

// where divides edits by a condition.
func (e edits) where(matches func(int, write) bool) (yes, no edits) {
	side := map[bool]*edits{true: &yes, false: &no}
	for i, w := range e.writes() {
		if to := side[matches(i, w)]; i < len(e.policies) {
			to.policies = append(to.policies, e.policies[i])
		} else {
			to.modes = append(to.modes, e.modes[i-len(e.policies)])
		}
	}
	return yes, no
}

func (e edits) overlaps(other edits) bool {
	return slices.ContainsFunc(e.policies, func(x api.PolicyEdit) bool { return slices.Contains(other.policies, x) }) ||
		slices.ContainsFunc(e.modes, func(x api.ModeEdit) bool { return slices.Contains(other.modes, x) })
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

// split returns the edits of a change that are a part of the loss, their namespaces, and those of the other edits.
func (l loss) split(c edits, later rewind) (part edits, namespaces []string, others map[string]bool) {
	own, others := map[string]bool{}, map[string]bool{}
	within, unnamed, bystanders := byNamespace(l.findings), byNamespace(l.unnamed), byNamespace(l.bystanders)

	for _, e := range c.policies {
		before := setOf(api.PolicyText{PolicyName: e.PolicyName}, e.Before)
		applies := func(x *identity.Workload) bool { return len(before.Applying(x)) > 0 }
		hasFinding := e.Namespace != "" && len(within[e.Namespace]) > 0
		restricts := func(x *identity.Workload) bool {
			return (state.Runs(x) || !hasFinding) && applies(x) && l.state.Enforces(x)
		}
		current := l.state.Policies.Set.Find(policy.Key(e.PolicyName))
		afterLater := later.policy(e.PolicyName)
		isPart := slices.ContainsFunc(within[e.Namespace], func(f finding) bool {
			concerns := f.isSelectedIn(before) || f.isOpenedBy(current)

			// A second wide rule takes nothing more, so it is no cause.
			opens := f.isOpenedBy(afterLater) && !f.isOpenedBy(before.Find(policy.Key(e.PolicyName)))
			return opens || concerns && (e.Removed || f.isCausedBy(edits{policies: []api.PolicyEdit{e}}))
		})
		isPart = isPart || e.Removed && slices.ContainsFunc(bystanders[e.Namespace], func(f finding) bool { return f.isSelectedIn(before) })

		// A pod that has not started has no finding, but needs its policy when its protection returns.
		isExposed := func(x *identity.Workload) bool {
			return !state.Runs(x) && applies(x) && (!l.state.Enforces(x) || partsBy(before, x)&^partsBy(l.state.Policies.Set, x) != 0)
		}
		isIdle := e.Removed && e.Namespace != "" && !slices.ContainsFunc(l.state.View.In(e.Namespace), restricts)

		switch {
		case isPart || isIdle && hasFinding && slices.ContainsFunc(l.state.View.In(e.Namespace), isExposed):
			part.policies, own[e.Namespace] = append(part.policies, e), true
		case isIdle:
			// Its service does not run or is not enforced. It has no finding, and restoring its policy blocks no call.
		case e.Removed && hasFinding && slices.ContainsFunc(unnamed[e.Namespace], func(f finding) bool { return f.regainsBy(before) }):
			// The same loss has hit a service that is not due yet, or that has another alert.
		case hasFinding && e.Before != "" && l.keepsModes(e.Namespace) && l.widensOnlyUnreported(before, current):
			// The same loss has hit a service that does not run, or that is not enforced now or after the advice.
		default:
			others[e.Namespace] = true
		}
	}

	for _, e := range c.modes {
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

// byNamespace returns the findings to which the policies of each namespace can apply.
func byNamespace(list []finding) map[string][]finding {
	within := map[string][]finding{"": list}
	for _, f := range list {
		within[f.Namespace] = append(within[f.Namespace], f)
	}
	return within
}

// keepsModes reports whether the loss has lowered no mode in a namespace.
func (l loss) keepsModes(namespace string) bool {
	return !slices.ContainsFunc(l.findings, func(f finding) bool { return f.Namespace == namespace && f.now.mode != policy.Enforce })
}

// widensOnlyUnreported reports whether an edit has added a wide rule to a policy that applies to no workload that runs in mode
// enforce. current is nil after a deletion.
func (l loss) widensOnlyUnreported(before *policy.Set, current *policy.Policy) (widens bool) {
	if current == nil {
		return false
	}
	after, err := policy.NewSet(*current)
	if err != nil {
		return false
	}
	for _, x := range slices.Concat(l.state.View.In(current.Namespace), l.state.View.Past(l.now)) { // a job may have no pod
		applies := len(before.Applying(x))+len(after.Applying(x)) > 0
		if applies && state.Runs(x) && l.state.Enforces(x) {
			return false
		}
		widens = widens || openedBy(after, x)&^openedBy(before, x) != 0
	}
	return widens
}
