package unprotected

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An undo restores a default deny or a mode for every service that it selects, also for those that its alert does not name.
// These bystanders may be stopped, not yet due, or in another alert. Their permissions must return too, or their calls would
// break.

// unnamedLosses returns the other services that lack something, wherever the causes of a loss can apply.
func (w *Watcher) unnamedLosses(l loss) (list []finding) {
	isNamed, within := map[subject]bool{}, map[string]bool{}
	for _, f := range l.findings {
		isNamed[f.subject], within[f.Namespace] = true, true
	}

	isGlobal := func(c cause) bool {
		return slices.ContainsFunc(c.policies, func(e api.PolicyEdit) bool { return e.Namespace == "" })
	}
	var namespaces []string // nil for all
	if !slices.ContainsFunc(l.findings, func(f finding) bool { return slices.ContainsFunc(f.causes, isGlobal) }) {
		namespaces = slices.Collect(maps.Keys(within))
	}

	running := w.running(l.state, namespaces)
	for sub := range w.records {
		if isNamed[sub] || sub.quarantine != "" || namespaces != nil && !within[sub.Namespace] {
			continue
		}
		if f := w.compare(l.state, sub, running); f.lost != 0 {
			list = append(list, f)
		}
	}
	slices.SortFunc(list, func(a, b finding) int { return compareSubjects(a.subject, b.subject) })
	return list
}

// bystandersOf returns the unnamed services to which some undos may return protection.
func (w *Watcher) bystandersOf(ctx context.Context, l loss, undos rewind) []finding {
	if len(l.unnamed) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()

	getsMode := map[string]bool{}
	restored := map[string][]*policy.Set{}
	for name, isUndone := range undos.undone {
		switch {
		case !isUndone:
		case name.Kind == "":
			getsMode[name.Namespace] = true
		default:
			restored[name.Namespace] = append(restored[name.Namespace], setOf(api.PolicyText{PolicyName: name}, undos.values[name]))
		}
	}

	return slices.DeleteFunc(slices.Clone(l.unnamed), func(f finding) bool {
		regains := getsMode[f.Namespace] && f.now.mode != policy.Enforce ||
			slices.ContainsFunc(restored[f.Namespace], f.isSelectedIn) || slices.ContainsFunc(restored[""], f.isSelectedIn)
		return !regains || !slices.ContainsFunc(f.present, state.Runs) && w.isDeleted(ctx, l.state, f.subject)
	})
}

// enforcedBefore returns the policies that were enforced until a loss began. They are those of its earliest service, in a
// namespace if it has one there, because they include what commands have written there.
func (w *Watcher) enforcedBefore(l loss, namespace string) []enforcement {
	earliest := slices.MinFunc(l.findings, func(a, b finding) int {
		return cmp.Or(ordered.CompareBool(a.Namespace != namespace, b.Namespace != namespace), a.began.Compare(b.began))
	})
	all := w.lapseOf(earliest.subject).enforced
	if len(all) > 1 && all[1].isLatest {
		return all[:2]
	}
	return all[:min(len(all), 1)]
}
