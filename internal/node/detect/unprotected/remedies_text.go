package unprotected

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// adviseRestoring adds the commands that end a loss to its alert, with the text that explains them.
func (w *Watcher) adviseRestoring(ctx context.Context, a *alert.Alert, s *state.State, group []finding, by culprits) {
	words := directory.WordsOf(s.View)
	all, against := w.restoring(ctx, s, words, group)
	list := all[:min(len(all), maxNamed)]

	var lead string
	switch {
	case len(against.managed) > 0:
		lead = count.List(against.managed, maxNamed) + ", so revert the commit in its source; if no commit caused this, " +
			"apply the source again; to list the changes"
		if len(list) > 1 {
			lead += " and end the other losses"
		}
	case len(against.newcomers) > 0:
		lead = "restoring the earlier state could cut off the newly deployed " + namesOf(words, against.newcomers) + "; instead, run"
	case hasPurpose(list, advice.Protect):
		lead = w.whyProtect(s, group, by, hasPurpose(list, advice.Enforce))
		if hasPurpose(list, advice.Undo) {
			lead = "undo restores only some of these services; for the others, " + lead
		}
	case hasPurpose(list, advice.Relabel):
		lead = "restore the labels in their source if they were changed there, because Argo CD or Flux would apply them again; " +
			"to restore them now (a patch of a template replaces its pods)"
	default:
		lead = "restore it"
	}

	a.Advice = lead + ": " + suggest(a, list)
	if len(list) < len(all) {
		a.Advice += fmt.Sprintf("; these are the first %d of %d commands, and afterwards this alert lists the next", len(list), len(all))
	}
	if len(list) > 1 && list[0].Purpose == advice.Undo && list[1].Purpose == advice.Undo {
		a.Advice += "; run all of them in this order, because they may also restore permissions that this alert does not name"
	}
	if hasPurpose(list, advice.Relabel) && slices.ContainsFunc(group, relabeler{w, s}.wouldBlock) {
		a.Advice += "; if the mode does not return with the labels, this alert then suggests the command that sets it"
	}
	if hasPurpose(list, advice.Enforce) && w.env.Config.Kubernetes != nil {
		if len(against.newcomers) == 0 {
			a.Advice += "; if a commit has lowered the mode, revert that commit instead"
		}
		if slices.ContainsFunc(group, w.hadModeOfNamespace) {
			a.Advice += "; a mode for one service does not restore the label of its Namespace, which stopped and new services may need"
		}
	}
	a.Advice += "; to accept the new state, acknowledge this alert"
}

// hadModeOfNamespace reports whether a service has lost the mode that the label of its Namespace gave it.
func (w *Watcher) hadModeOfNamespace(f finding) bool {
	return f.now.mode != policy.Enforce && w.records[f.subject].ModeFrom == api.ModeFromLabel
}

func hasPurpose(list []advice.Advice, p advice.Purpose) bool {
	return slices.ContainsFunc(list, func(x advice.Advice) bool { return x.Purpose == p })
}

// whyProtect returns the words before a run of protect, with the better remedy if there is one.
func (w *Watcher) whyProtect(s *state.State, group []finding, by culprits, enforcesOthers bool) string {
	needsPolicy := func(f finding) bool { return f.lost&^f.now.written != 0 }
	isUntried := func(f finding) bool { return w.records[f.subject].Untried }
	unused := slices.DeleteFunc(slices.Clone(group), func(f finding) bool { return f.lost&^f.now.written&w.records[f.subject].Unused == 0 })

	switch keys := w.missingAssigned(s, group); {
	case len(keys) > 0:
		return "the template did not set the label " + count.List(keys, maxNamed) + ", so check the operator or user that did; " +
			"to keep the new labels, write policies for them"
	case len(by.mismatches) > 0:
		return "restore the labels or the selectors in their source; to keep the new labels, write policies for them"
	case len(by.opening) > 0:
		return "remove that rule in its source, or narrow it to the learned calls"
	case len(unused) > 0:
		return "the missing policies are untried for " + namesOf(directory.WordsOf(s.View), unused) + " and could block calls, so write new ones"
	case slices.ContainsFunc(group, needsPolicy) || !slices.ContainsFunc(group, isUntried):
		return "restore the missing policies from their source, or write new ones"
	case enforcesOthers:
		return "some policies may allow less than those that were last enforced, so try those first, and enforce the others"
	}
	return "the policies may allow less than those that were last enforced, so try them first"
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
