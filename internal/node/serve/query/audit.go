package query

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	// maxAuditEntries limits the entries that one node sends, and the merged entries of several.
	maxAuditEntries = 10_000
	// maxAuditTexts limits the bytes of policy text that one node sends. Those of older entries are omitted.
	maxAuditTexts = 4 << 20
	// fromGossip is the source of an entry for a change that another node made.
	fromGossip = "gossip"
)

type auditRequest struct {
	Limit int
	Asker string
	Own   bool // omit the copies of changes that other nodes made, except on the requesting node
}

// localAudit returns the newest entries of this node. For another node it limits their number and their policy texts.
func (q *Service) localAudit(ctx context.Context, r auditRequest) ([]api.AuditEntry, error) {
	if r.Asker == q.Config.Node {
		return q.Env.Audit.Audit(ctx, r.Limit)
	}
	limit := min(cmp.Or(r.Limit, maxAuditEntries), maxAuditEntries)
	list, err := q.Env.Audit.Audit(ctx, limit)
	list = slices.DeleteFunc(list, func(e api.AuditEntry) bool { return r.Own && e.From == fromGossip })
	budget := maxAuditTexts
	for _, e := range slices.Backward(list) {
		for i, c := range e.Changes {
			budget -= len(c.Before) + len(c.After)
			if budget < 0 && strings.Contains(c.Before+c.After, "\n") { // a policy text, not a mode
				e.Changes[i].Before = "(omitted)"
				e.Changes[i].After = "(omitted; run the command on node " + q.Config.Node + ")"
			}
		}
	}
	return list, err
}

// newest returns the last limit entries, or all if limit is 0.
func newest(list []api.AuditEntry, limit int) []api.AuditEntry {
	if limit > 0 && len(list) > limit {
		return list[len(list)-limit:]
	}
	return list
}

// Audit returns the newest audit entries of the nodes in scope, oldest first. A change appears once: as recorded by the
// node where it was made or, if that entry is not available, as this node received it.
func (q *Service) Audit(ctx context.Context, limit int) ([]api.AuditEntry, error) {
	own := []api.AuditEntry{}
	others := []api.AuditEntry{}
	all := q.Hub.Scope(ctx).Node == api.AllNodes
	request := auditRequest{Limit: limit, Asker: q.Config.Node, Own: all}
	err := q.calls.audit.Scoped(ctx, request, func(node string, list []api.AuditEntry) {
		if node == q.Config.Node || !all {
			own = append(own, list...)
			return
		}
		others = append(others, list...)
		sortByTime(others)
		others = newest(others, limit)
		others = newest(others, maxAuditEntries)
	})
	if len(others) == 0 {
		return own, err
	}
	list := append(withoutCopies(own, others), others...)
	sortByTime(list)
	return newest(list, limit), err
}

func sortByTime(list []api.AuditEntry) {
	slices.SortStableFunc(list, func(a, b api.AuditEntry) int { return a.Time.Compare(b.Time) })
}

// withoutCopies removes the entries whose changes all appear in an entry of the node that made them.
func withoutCopies(list, originals []api.AuditEntry) []api.AuditEntry {
	type made struct{ node, name, after string }
	known := map[made]bool{}
	for _, e := range originals {
		for _, c := range e.Changes {
			known[made{e.Node, c.Name, strings.TrimSpace(c.After)}] = true
		}
	}
	return slices.DeleteFunc(list, func(e api.AuditEntry) bool {
		if e.From != fromGossip {
			return false
		}
		authors := strings.Split(e.Who, ", ")
		for _, c := range e.Changes {
			madeOn := func(node string) bool { return known[made{node, c.Name, strings.TrimSpace(c.After)}] }
			if !slices.ContainsFunc(authors, madeOn) {
				return false
			}
		}
		return true
	})
}

// VerifyAudit checks the audit logs of the nodes in scope. With several nodes, the line numbers are this node's.
func (q *Service) VerifyAudit(ctx context.Context) (api.AuditReport, error) {
	reports := map[string]api.AuditReport{}
	err := q.calls.verify.Scoped(ctx, struct{}{}, func(node string, r api.AuditReport) { reports[node] = r })
	if len(reports) == 1 {
		return slices.Collect(maps.Values(reports))[0], nil
	}
	out := reports[q.Config.Node]
	var problems []string
	for node, r := range reports {
		if r.Fault != "" {
			problems = append(problems, "node "+node+": "+r.Fault)
		}
	}
	slices.Sort(problems)
	out.Fault = strings.Join(problems, "; ")
	return out, err
}
