package unprotected

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxNamed limits the names in a sentence, and the services in a command.
const maxNamed = 20

// culprits describes the policies that still exist, and that cause a loss.
type culprits struct {
	mismatches []string // they no longer select their services
	opening    []string // they have a wide rule
}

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
		by := culprits{mismatches: w.mismatches(s, group), opening: openingPolicies(s, group)}
		a.Reason = w.describeLoss(s, words, group, by)
		w.adviseRestoring(ctx, &a, s, group, by)
	}
	return a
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
func (w *Watcher) describeLoss(s *state.State, words directory.Words, group []finding, by culprits) string {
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
	if len(by.mismatches) > 0 {
		sentences = append(sentences, "the labels no longer match "+count.List(by.mismatches, maxNamed))
	}
	if len(by.opening) > 0 {
		sentences = append(sentences, "a rule of "+count.List(by.opening, maxNamed)+" allows all ports for every "+words.Pod()+" or address")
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

	// An edit that has taken nothing does not count, if the causes tell that.
	isEdited := func(p *policy.Policy, since time.Time) bool {
		isOwn := func(e api.PolicyEdit) bool { return policy.Key(e.PolicyName) == p.Key() }
		mayEdit := func(c cause) bool { return len(c.writes()) == 0 || slices.ContainsFunc(c.policies, isOwn) }
		return s.Policies.ByRef[state.PolicyRefOf(p)].Applied.After(since) && (len(f.causes) == 0 || slices.ContainsFunc(f.causes, mayEdit))
	}

	var all, changed []string
	for x := range f.lostBy {
		r, _ := w.records[f.subject].asOf(x)
		now, then := set.Applying(x), set.Applying(r.labeled(x))
		isIntact := func(name string) bool {
			p := applying[name]
			return p != nil && !isEdited(p, r.Since) && slices.Contains(now, p) == slices.Contains(then, p)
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
