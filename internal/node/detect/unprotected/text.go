package unprotected

import (
	"context"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxNamed limits the names in a sentence, and the services in a command.
const maxNamed = 20

// alertOf returns the alert about the findings of an episode.
func (w *Watcher) alertOf(ctx context.Context, s *state.State, e episode, group []finding) alert.Alert {
	now, words := w.env.Now(), directory.WordsOf(s.View)
	a := alert.Alert{
		Kind: alert.Unprotected, Severity: alert.High, Verdict: policy.Allow, Time: now, First: now, Last: now, Count: 1,
		Node: w.env.Config.Node, Client: alert.Party{Service: e.Client}, Details: &alert.Details{Episode: e.Name},
	}
	if display := words.Name(e.Client); display != e.Client {
		a.Client.DisplayName = display
	}

	switch e.Kind {
	case kindRenamed:
		r := group[0].rename
		a.Reason, a.Advice, a.Client.Workload = r.Reason, r.Advice, state.RulesKey(r.Workload)
	case kindNew:
		a.Severity = alert.Medium
		a.Reason = fmt.Sprintf("all other services of %s are enforced, but nothing restricts the new %s", e.Scope, namesOf(words, group))
		a.Advice = "protect it: " + suggest(&a, protecting(words, group)) + "; if it is meant to be open, acknowledge this alert"
	default:
		a.Details.AddAffected(storedNames(group)...)
		mismatches, opening := w.mismatches(s, group), openingPolicies(s, group)
		a.Reason = w.describeLoss(s, words, group, mismatches, opening)
		all, managed := w.restoring(ctx, s, words, group)
		list, label := all[:min(len(all), maxNamed)], "restore it: "
		has := func(p advice.Purpose) bool {
			return slices.ContainsFunc(list, func(x advice.Advice) bool { return x.Purpose == p })
		}
		if has(advice.Relabel) {
			label = "restore the labels in their source if they were changed there, because Argo CD or Flux would apply them again; " +
				"to restore them now (a patch of a template replaces its pods): "
		}
		if has(advice.Protect) {
			label = "restore the missing policies from their source, or write new ones: "
			needsPolicy := func(f finding) bool { return f.lost&^f.now.written != 0 }
			isUntried := func(f finding) bool { return w.records[f.subject].Untried }
			if !slices.ContainsFunc(group, needsPolicy) && slices.ContainsFunc(group, isUntried) {
				label = "the policies may allow less than those that were last enforced, so try them first: "
				if has(advice.Enforce) {
					label = "some policies may allow less than those that were last enforced, so try those first, and enforce the others: "
				}
			}
			if len(opening) > 0 {
				label = "remove that rule in its source, or narrow it to the learned calls: "
			}
			if len(mismatches) > 0 {
				label = "restore the labels or the selectors in their source; to keep the new labels, write policies for them: "
			}
			if keys := w.missingAssigned(s, group); len(keys) > 0 {
				label = "the template did not set the label " + count.List(keys, maxNamed) + ", so check the operator or user that did; " +
					"to keep the new labels, write policies for them: "
			}
		}
		if len(managed) > 0 {
			label = count.List(managed, maxNamed) + ", so revert the commit in its source; if no commit caused this, apply the source again; " +
				"to list the changes: "
			if len(list) > 1 {
				label = strings.TrimSuffix(label, ": ") + " and end the other losses: "
			}
		}
		a.Advice = label + suggest(&a, list)
		if len(list) < len(all) {
			a.Advice += fmt.Sprintf("; these are the first %d of %d commands, and afterwards this alert lists the next", len(list), len(all))
		}
		if has(advice.Relabel) && slices.ContainsFunc(group, relabeler{w, s}.wouldBlock) {
			a.Advice += "; if the mode does not return with the labels, this alert then suggests the command that sets it"
		}
		if has(advice.Enforce) && w.env.Config.Kubernetes != nil {
			a.Advice += "; if a commit has lowered the mode, revert that commit instead"
		}
		a.Advice += "; to accept the new state, acknowledge this alert"
	}
	return a
}

// missingAssigned returns the keys of the labels without which some pods have lost a policy, and which their templates did not set.
func (w *Watcher) missingAssigned(s *state.State, group []finding) (keys []string) {
	for _, f := range group {
		r := w.records[f.subject]
		for x := range f.lostBy {
			for _, key := range selectedKeys(s.Policies.Set, []*identity.Workload{r.labeled(x)}) {
				if value, had := r.Labels[key]; had && x.Labels[key] != value && slices.Contains(r.Origin.Assigned, key) {
					keys = append(keys, key)
				}
			}
		}
	}
	return ordered.Union(keys)
}

// suggest adds commands that are to be run in order to an alert, and returns them as one line.
func suggest(a *alert.Alert, list []advice.Advice) string {
	a.Details.Advice = list
	var lines []string
	for _, x := range list {
		lines = append(lines, x.Command)
	}
	return strings.Join(lines, " && ")
}

func storedNames(group []finding) (names []string) {
	for _, f := range group {
		names = append(names, f.String())
	}
	return names
}

func namesOf(words directory.Words, group []finding) string {
	return count.List(words.Names(storedNames(group)), maxNamed)
}

// describeLoss names what each service has lost, and the causes.
func (w *Watcher) describeLoss(s *state.State, words directory.Words, group []finding, mismatches, opening []string) string {
	var kinds, sentences, authors, policies []string
	var partly []finding
	byKind := map[string][]finding{}
	for _, f := range group {
		text := lossText(words, f)
		if byKind[text] == nil {
			kinds = append(kinds, text)
		}
		byKind[text] = append(byKind[text], f)
		for _, c := range f.causes {
			if c.who != "" {
				authors = append(authors, c.who)
			}
		}
		if f.lost&^f.now.written != 0 {
			policies = append(policies, w.lostProviders(s, f)...)
		}
		if f.now.mode == policy.Enforce && slices.ContainsFunc(f.present, func(x *identity.Workload) bool { return f.lostBy[x] == 0 }) {
			partly = append(partly, f)
		}
	}

	for _, text := range kinds {
		sentences = append(sentences, namesOf(words, byKind[text])+" lost "+text)
	}
	if len(partly) > 0 {
		sentences = append(sentences, "that affects only some "+words.Pod()+"s of "+namesOf(words, partly))
	}
	if len(policies) > 0 {
		sentences = append(sentences, "that protection came from "+count.List(ordered.Union(policies), maxNamed))
	}
	if len(mismatches) > 0 {
		sentences = append(sentences, "the labels no longer match "+count.List(mismatches, maxNamed))
	}
	if len(opening) > 0 {
		sentences = append(sentences, "a rule of "+count.List(opening, maxNamed)+" allows all ports for every "+words.Pod()+" or address")
	}
	author := "no command of Bulkhead declared this"
	if len(authors) > 0 {
		author += ", and it was done by " + count.List(ordered.Union(authors), maxNamed)
	}
	return strings.Join(append(sentences, author), "; ")
}

// lostProviders names the recorded policies behind a loss. One that is unchanged, and applies to the same pods as before, has
// taken nothing. If that holds for all, a wide rule has overridden them.
func (w *Watcher) lostProviders(s *state.State, f finding) []string {
	set, applying := s.Policies.Set, map[string]*policy.Policy{}
	for _, x := range f.workloads {
		for _, p := range set.Applying(x) {
			applying[p.Key().String()] = p
		}
	}

	var all, changed []string
	for x := range f.lostBy {
		r, _ := w.records[f.subject].asOf(x)
		now, then := set.Applying(x), set.Applying(r.labeled(x))
		isIntact := func(name string) bool {
			p := applying[name]
			return p != nil && !s.Policies.ByRef[state.PolicyRefOf(p)].Applied.After(r.Since) && slices.Contains(now, p) == slices.Contains(then, p)
		}
		all = ordered.Union(all, r.Policies)
		changed = ordered.Union(changed, slices.DeleteFunc(slices.Clone(r.Policies), isIntact))
	}
	if len(changed) == 0 {
		return all
	}
	return changed
}

// openingPolicies names the policies whose wide rules cause a loss.
func openingPolicies(s *state.State, group []finding) (names []string) {
	for _, f := range group {
		for x := range f.lostBy {
			for _, p := range s.Policies.Set.Applying(x) {
				if f.isOpenedBy(p) {
					names = append(names, p.Key().String())
				}
			}
		}
	}
	return ordered.Union(names)
}

// mismatches describes the policies that have protected the services of a loss, and that still exist but no longer select them.
func (w *Watcher) mismatches(s *state.State, group []finding) (list []string) {
	byName := map[string]*policy.Policy{}
	for _, p := range s.Policies.Set.Policies() {
		byName[p.Key().String()] = p
	}
	for _, f := range group {
		if f.lost&^f.now.written == 0 && !(relabeler{w, s}).wouldBlock(f) {
			continue
		}

		// The policy of an absent group selects no present pod. That matters only if one of those has new labels.
		r, expected := w.records[f.subject], f.workloads
		if slices.ContainsFunc(f.present, func(x *identity.Workload) bool { return len(r.groupsOf(x)) == 0 }) {
			expected = f.present
		}
		for _, name := range r.Policies {
			p := byName[name]
			isSelected := func(x *identity.Workload) bool { return slices.Contains(s.Policies.Set.Applying(x), p) }

			// A policy may always have been for only some of the pods, such as a canary.
			isLeftOut := func(x *identity.Workload) bool {
				return !isSelected(x) && len(r.groupsOf(x)) == 0 && (len(r.Labels) == 0 || isSelected(r.labeled(x)))
			}
			if p != nil && (slices.ContainsFunc(f.workloads, isLeftOut) || !slices.ContainsFunc(expected, isSelected)) {
				list = append(list, fmt.Sprintf("%s (%s)", name, metav1.FormatLabelSelector(&p.Spec.PodSelector)))
			}
		}
	}
	return ordered.Union(list)
}

func lossText(words directory.Words, f finding) string {
	var texts []string
	if f.now.mode != policy.Enforce {
		texts = append(texts, "mode enforce (now "+f.now.mode.String()+")")
	}
	gone := f.lost &^ f.now.written
	if gone&isolation != 0 {
		gone &^= someRule
	}
	for _, side := range sides {
		if gone&side.isolated != 0 {
			gone &^= side.pods | side.world
		}
	}
	for _, x := range []struct {
		parts parts
		text  string
	}{
		{someRule, "all Deny rules"},
		{ingress, "the isolation of ingress"},
		{egress, "the isolation of egress"},
		{lookups, "the restriction of DNS lookups"},
		{closedNode, "the restriction of calls from the " + words.Node()},
		{quarantined, "its quarantine"},
		{fromPods, "the restriction of calls from " + words.Pod() + "s"},
		{fromWorld, "the restriction of calls from outside"},
		{toPods, "the restriction of calls to " + words.Pod() + "s"},
		{toWorld, "the restriction of calls to outside"},
	} {
		if gone&x.parts != 0 {
			texts = append(texts, x.text)
		}
	}
	return strings.Join(texts, " and ")
}
