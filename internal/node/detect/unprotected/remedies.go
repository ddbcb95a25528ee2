package unprotected

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// obstacles are the reasons against an undo that an alert names.
type obstacles struct {
	managed   []string  // why it would be refused for a policy
	newcomers []finding // see newcomersAmong
}

// restoring returns the commands that end some losses. An undo also restores the rules, so it is preferred. If it would be
// refused for a policy, the losses with a cause in that namespace get no remedy, because a part of one could block calls.
func (w *Watcher) restoring(ctx context.Context, s *state.State, words directory.Words, group []finding) ([]advice.Advice, obstacles) {
	isSeen := func(f finding) bool { return w.env.Config.Kubernetes != nil && f.quarantine == "" && len(f.causes) > 0 }
	seen := slices.DeleteFunc(slices.Clone(group), func(f finding) bool { return !isSeen(f) })
	managed, namespaces := w.managedCauses(ctx, loss{state: s, findings: seen})
	needsCommit := func(f finding) bool { return namespaces[f.Namespace] || namespaces[""] }
	list, newcomers := w.undoing(ctx, loss{state: s, findings: slices.DeleteFunc(seen, needsCommit)})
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
	return list, obstacles{managed, newcomers}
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
