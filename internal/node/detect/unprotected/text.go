package unprotected

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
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
		a.Reason = w.describeLoss(words, group, mismatches, opening)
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
func (w *Watcher) describeLoss(words directory.Words, group []finding, mismatches, opening []string) string {
	var kinds, sentences, authors, policies []string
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
			for x := range f.lostBy {
				r, _ := w.records[f.subject].asOf(x)
				policies = append(policies, r.Policies...)
			}
		}
	}

	for _, text := range kinds {
		sentences = append(sentences, namesOf(words, byKind[text])+" lost "+text)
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
		r := w.records[f.subject]
		for _, name := range r.Policies {
			p := byName[name]
			isSelected := func(x *identity.Workload) bool { return slices.Contains(s.Policies.Set.Applying(x), p) }

			// A policy may always have been for only some of the pods, such as a canary.
			isLeftOut := func(x *identity.Workload) bool {
				return !isSelected(x) && len(r.groupsOf(x)) == 0 && (len(r.Labels) == 0 || isSelected(r.labeled(x)))
			}
			if p != nil && (slices.ContainsFunc(f.workloads, isLeftOut) || !slices.ContainsFunc(f.workloads, isSelected)) {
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

// restoring returns the commands that end some losses. An undo also restores the rules, so it is preferred. If it would be
// refused for a policy, managed has the reason. The losses with a cause in that namespace then get no remedy, because a part
// of one could block calls.
func (w *Watcher) restoring(ctx context.Context, s *state.State, words directory.Words, group []finding) (list []advice.Advice, managed []string) {
	isSeen := func(f finding) bool { return w.env.Config.Kubernetes != nil && f.quarantine == "" && len(f.causes) > 0 }
	seen := slices.DeleteFunc(slices.Clone(group), func(f finding) bool { return !isSeen(f) })
	managed, namespaces := w.managedCauses(ctx, loss{s, seen, w.env.Now()})
	needsCommit := func(f finding) bool { return namespaces[f.Namespace] || namespaces[""] }
	list = w.undoing(ctx, loss{s, slices.DeleteFunc(seen, needsCommit), w.env.Now()})
	if len(list) > maxNamed { // a part of them could restore an isolation without its permissions
		list = nil
	}
	canUndo := len(list) > 0
	if len(managed) > 0 {
		list = slices.Insert(list, 0, advice.Inspecting("kubectl bulkhead policy history"))
	}

	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	labels := relabeler{w, s}

	var modes, policies []finding
	for _, f := range group {
		if isSeen(f) && (canUndo || needsCommit(f)) {
			continue
		}
		relabeling, needsMode := labels.advise(ctx, f)
		mayEnforce := !labels.wouldBlock(f) && !w.records[f.subject].Untried
		switch {
		case f.quarantine != "":
			c := command.Quarantine(f.target().Shown(s.View))
			if until := w.records[f.subject].Until; !until.IsZero() {
				c = c.For(max(until.Sub(w.env.Now()).Round(time.Minute), time.Minute))
			}
			list = append(list, advice.Advice{Command: c.String(), Purpose: advice.Quarantine, Services: []string{f.String()}})
		case len(relabeling) > 0:
			list = append(list, relabeling...)
			if needsMode && mayEnforce {
				modes = append(modes, f)
			}
		case f.lost&^f.now.written == 0 && mayEnforce:
			modes = append(modes, f)
		default:
			policies = append(policies, f)
		}
	}

	if len(modes) > maxNamed {
		modes, policies = nil, append(policies, modes...)
	}
	for _, f := range modes {
		line := command.Mode(words.Service(f.Service), policy.Enforce.String()).String()
		list = append(list, advice.Advice{Command: line, Purpose: advice.Enforce, Services: []string{f.String()}})
	}
	if len(policies) > 0 {
		list = append(list, protecting(words, policies)...)
	}
	return list, managed
}

// protecting returns the run of protect for some services.
func protecting(words directory.Words, group []finding) []advice.Advice {
	services := storedNames(group)
	c := command.Protect(words.Names(services)...)
	if len(group) > maxNamed {
		c, services = command.Protect().Flag("-A"), nil
	}

	// The optional steps are only for services that are enforced.
	var lost parts
	for _, f := range group {
		lost |= cmp.Or(f.lost, isolation)
	}
	keepsIsolation := lost&^(lookups|closedNode) == 0
	if keepsIsolation && lost&lookups != 0 {
		c = c.Flag("--lookups")
	}
	if keepsIsolation && lost&closedNode != 0 {
		c = c.Flag("--close-node")
	}
	return []advice.Advice{{Command: c.String(), Purpose: advice.Protect, Services: services}}
}
