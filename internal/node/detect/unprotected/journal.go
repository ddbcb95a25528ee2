package unprotected

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// journalWait limits the time in which one check reads journals.
const journalWait = 10 * time.Second

// journals has the entries that one check has read, by namespace.
type journals map[string][]policyhistory.Entry

// journalOf returns the entries of a namespace, newest first. It reads them once for each check.
func (w *Watcher) journalOf(ctx context.Context, read journals, namespace string) []policyhistory.Entry {
	if _, isRead := read[namespace]; !isRead {
		entries, err := w.hooks.Journal(ctx, namespace)
		if err != nil {
			w.env.Log.Warn("commands that reduced protection are not recognized", "namespace", namespace, "err", err)
		}
		read[namespace] = entries
	}
	return read[namespace]
}

// commandsIn returns the commands that may have written to some namespaces.
func (w *Watcher) commandsIn(ctx context.Context, read journals, namespaces ...string) (out []*policyhistory.Entry) {
	if w.env.Config.Kubernetes == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	for _, namespace := range ordered.Union(namespaces, []string{policyhistory.CentralJournal}) {
		for _, e := range w.journalOf(ctx, read, namespace) {
			if e.IsValidIn(namespace) {
				out = append(out, &e)
			}
		}
	}
	return out
}

// declaredByPlugin returns the parts that commands of the plugin have taken from a service since its record was made, and that
// no later command has restored, and the policies that they have deleted. A journal that cannot be read declares nothing.
func (w *Watcher) declaredByPlugin(ctx context.Context, read journals, f finding, set *policy.Set) (taken parts, deleted []string) {
	x, l := f.workloads[0], w.lapseOf(f.subject)
	r, _ := w.records[f.subject].asOf(x)
	var byLabels parts // that the recorded labels would restore
	for _, pod := range f.workloads {
		byLabels |= partsBy(set, r.labeled(pod)) &^ partsBy(set, pod)
	}

	final := map[api.PolicyName]string{} // the value that the last command has given to each policy and mode
	finalOf := func(object api.PolicyName, written string) string {
		if _, isOverwritten := final[object]; !isOverwritten {
			final[object] = written
		}
		return final[object]
	}
	for _, e := range w.entriesFor(ctx, read, f.subject, r.Since) {
		// A command after the alert may be an attempt at a repair, such as a trial. It declares only the protection that
		// still worked when it edited a policy.
		reported := w.records[f.subject].Alert
		alerted := reported.Began.Add(settleTime) // at the earliest
		followsAlert := reported.Kind == kindLost && e.Start().After(alerted)

		for _, m := range e.Modes {
			m.Mode = finalOf(policyhistory.NameOfMode(m), m.Mode)
			if !followsAlert && w.lowers(m, r, x) {
				taken |= r.Parts &^ r.Missing
			}
		}
		for _, edit := range slices.Backward(e.Writes()) {
			// The final value also has the edits that other tools have made between two commands.
			overall := edit
			overall.After = finalOf(edit.PolicyName, edit.After)
			if edit.Namespace != x.Namespace && edit.Namespace != "" {
				continue
			}
			if overall.After == "" {
				deleted = append(deleted, policy.Key(edit.PolicyName).String())
			}

			// What an edit took depends on the labels of its time. Only its cause has them, so without one
			// it must take the same with the recorded labels and with the current ones.
			takenFrom := func(pod *identity.Workload) parts { return takenBy(edit, set, r, pod) & takenBy(overall, set, r, pod) }
			for _, pod := range f.workloads {
				declarable := ^byLabels
				if followsAlert { // only if no daemon has watched it
					declarable &= r.Parts &^ r.Missing &^ l.taken() &^ partsBy(set, pod)
				}
				if declarable != 0 {
					taken |= takenFrom(pod) & takenFrom(r.labeled(pod)) & declarable
				}
			}
			causes := l.causesWith(edit)
			if followsAlert {
				causes = ownCause(causes, &e, alerted)
			}
			for _, c := range causes {
				for _, pod := range c.from {
					if r.selectsAlike(pod, x) {
						taken |= c.taken & takenFrom(pod)
					}
				}
			}
		}
	}
	return taken, deleted
}

// entriesFor returns the commands since some time that may concern a subject, newest first. While its alert is open, it omits
// those that earlier checks have examined.
func (w *Watcher) entriesFor(ctx context.Context, read journals, sub subject, since time.Time) (entries []policyhistory.Entry) {
	if w.records[sub].Alert.Kind == kindLost {
		since = ordered.Later(since, w.lapseOf(sub).lastChange().Add(-lateEntry))
	}
	for _, namespace := range ordered.Union([]string{policyhistory.CentralJournal, sub.Namespace}) {
		for _, e := range w.journalOf(ctx, read, namespace) {
			if !e.Time.Before(since) && !e.Declined && e.IsValidIn(namespace) {
				entries = append(entries, e)
			}
		}
	}
	slices.SortStableFunc(entries, func(a, b policyhistory.Entry) int { return b.Compare(&a) })
	return entries
}

// causesWith returns the causes that include the edit of a command.
func (l *lapse) causesWith(edit api.PolicyText) []cause {
	isEdit := func(p api.PolicyEdit) bool {
		return p.PolicyName == edit.PolicyName && policyhistory.SameVersion(p.Before, edit.Before)
	}
	return slices.DeleteFunc(slices.Clone(l.causes), func(c cause) bool { return !slices.ContainsFunc(c.policies, isEdit) })
}

// ownCause returns the cause that a command after an alert has made, if any, with only the parts that were active until then. The
// other causes with the same edit are those of another tool, which the command has repeated.
func ownCause(causes []cause, e *policyhistory.Entry, alerted time.Time) []cause {
	for _, c := range slices.Backward(causes) {
		if e.IsNear(c.at) && c.at.After(alerted) && c.at.Before(e.Time.Add(settleTime)) { // the entry follows its writes
			c.taken &= c.active
			return []cause{c}
		}
	}
	return nil
}

// lowers reports whether the edit of a Namespace can have ended the enforcement of a workload.
func (w *Watcher) lowers(m api.ModeEdit, r record, x *identity.Workload) bool {
	if m.Namespace != x.Namespace || m.Mode == policy.Enforce.String() {
		return false
	}
	switch {
	case m.Service == "":
		return r.ModeFrom == api.ModeFromLabel || r.ModeFrom == api.ModeFromConfig
	case m.Service == kube.ModeLimit:
		return r.ModeFrom == api.ModeFromPolicy
	case m.Mode == "" && r.ModeFrom != api.ModeFromAnnotation:
		return false
	}

	named := identity.Service{Namespace: m.Namespace, Name: m.Service}
	remembered := w.env.Index.Remembered(x.Service)
	return named == x.Service || named == x.Application() || slices.Contains(w.env.Index.Twins(x.Service), named) ||
		remembered != nil && slices.Contains(remembered.OtherNames, m.Service)
}

// takenBy returns the parts that the edit of a policy takes from a workload, if no other policy gives them.
func takenBy(edit api.PolicyText, current *policy.Set, r record, x *identity.Workload) (taken parts) {
	before, after := setOf(edit, edit.Before), setOf(edit, edit.After)
	taken = openedBy(after, x) &^ openedBy(before, x)
	if openedBy(current, x) != 0 { // the edit may have removed a Deny rule that preceded the wide rule of another policy
		taken |= openedBeside(current, edit, after, x) &^ openedBeside(current, edit, before, x)
	}
	if l := after.Lookups(x); len(l.Policies) > 0 && !l.Restricted() { // one list can allow every name
		taken |= lookups
	}
	if len(r.Policies) < maxPolicies && !slices.Contains(r.Policies, policy.Key(edit.PolicyName).String()) {
		return taken
	}

	dropsMode := slices.ContainsFunc(before.Applying(x), carriesMode) && !slices.ContainsFunc(after.Applying(x), carriesMode)
	if dropsMode && r.ModeFrom == api.ModeFromPolicy {
		return r.Parts
	}
	return taken | partsBy(before, x)&^partsBy(after, x)&^partsBy(current, x)
}

// openedBeside is like openedBy for the current policies of a workload, with one version of an edited policy.
func openedBeside(current *policy.Set, edit api.PolicyText, version *policy.Set, x *identity.Workload) parts {
	isEdited := func(p *policy.Policy) bool { return p.Key() == policy.Key(edit.PolicyName) }
	var list []policy.Policy
	for _, p := range append(slices.DeleteFunc(current.Applying(x), isEdited), version.Policies()...) {
		list = append(list, *p)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		return 0
	}
	return openedBy(set, x)
}

// setOf returns a set with one version of an edited policy. It is empty if that is absent or invalid.
func setOf(edit api.PolicyText, text string) *policy.Set {
	if p, _ := policytext.Parse(text); p != nil {
		p.Namespace = edit.Namespace
		if set, err := policy.NewSet(*p); err == nil {
			return set
		}
	}
	empty, _ := policy.NewSet() // nothing in it can be invalid
	return empty
}
