package desired

import (
	"context"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// maxAuditText limits the bytes of policy text in one audit entry. Further texts are replaced by their hashes.
const maxAuditText = 1 << 20

// auditPlan returns the audit entry of a generation.
func (st *State) auditPlan(ctx context.Context, p *Plan) *api.AuditEntry {
	g := p.Change.Generation
	e := st.audit.Entry(ctx, g.Cause)
	e.Generation = g.Number
	e.Message = g.Message
	switch {
	case p.Remote:
		e.From = "gossip"
		e.Who = p.who
	case g.Cause == CauseFiles:
		e.From = "files"
	}
	budget := maxAuditText
	text := func(version *Policy) string {
		if version == nil {
			return ""
		}
		budget -= len(version.Text)
		if budget < 0 {
			hash := store.HashOf(version.Text)
			return fmt.Sprintf("sha256:%x", hash[:])
		}
		return version.Text
	}
	for _, x := range p.Diff {
		x = localChange(x)
		if !x.IsOf(store.SourceKubernetes) {
			e.Changes = append(e.Changes, api.AuditChange{Name: x.String(), Before: text(x.Before), After: text(x.After)})
		}
	}
	for _, m := range g.Modes {
		name, before, after := policyhistory.Describe(m)
		e.Changes = append(e.Changes, api.AuditChange{Name: name, Before: before, After: after})
	}
	return e
}
