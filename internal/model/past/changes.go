package past

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// spread is the time within which equal edits on different nodes count as one change. A node that applies the change
// later has an entry of its own.
const spread = time.Minute

// Change is a change as the first node recorded it. Widened has what all nodes recorded for one service.
type Change = api.RecordedChange

// changes joins the records that the nodes have of each change.
type changes struct {
	list   []*sharedChange
	latest map[string]*sharedChange // by edits

	relaxing map[relaxation][]*sharedChange
}

// relaxation is the step of a service from mode enforce to another mode.
type relaxation struct{ service, mode string }

type sharedChange struct {
	Change
	applied map[string]time.Time // by node
}

func (c *changes) add(page api.Records) {
	if c.latest == nil {
		c.latest, c.relaxing = map[string]*sharedChange{}, map[relaxation][]*sharedChange{}
	}
	for _, r := range page.Changes {
		edits := fmt.Sprint(r.Edits)
		shared := c.latest[edits]
		if shared == nil || !shared.applied[r.Node].IsZero() || r.Time.Sub(shared.Time) > spread {
			shared = &sharedChange{Change: r, applied: map[string]time.Time{}}
			shared.Widened = nil
			c.list, c.latest[edits] = append(c.list, shared), shared
			for _, e := range r.Modes {
				if key := (relaxation{e.Namespace + "/" + e.Name, e.After}); e.Before == "enforce" {
					c.relaxing[key] = append(c.relaxing[key], shared)
				}
			}
		}
		if shared.Cause == policyhistory.CauseCluster && r.Cause != policyhistory.CauseCluster { // only its origin knows the user
			shared.Node, shared.Number, shared.Cause, shared.Who, shared.Message = r.Node, r.Number, r.Cause, r.Who, r.Message
		}
		shared.applied[r.Node] = r.Time
		shared.Truncated = shared.Truncated || r.Truncated
		shared.Widened = append(shared.Widened, r.Widened...)
	}
}

// addSummary restores the widenings of modes that have gone with a removed node. Every node records the modes that a change
// gives to all services, and a period in the summary of the removed one shows that it applied them.
func (c *changes) addSummary(p api.ProtectionPeriod) {
	for _, shared := range c.relaxing[relaxation{p.Service, p.Mode}] {
		if p.Time.Sub(shared.Time).Abs() <= spread {
			shared.Widened = append(shared.Widened, api.Widening{Service: p.Service})
		}
	}
}

// widening returns the changes that widened a service.
func (c *changes) widening(service string) (out []Change) {
	for _, shared := range c.list {
		own := shared.Change
		own.Widened = nil
		for _, w := range shared.Widened {
			if w.Service == service && !slices.Contains(own.Widened, w) {
				own.Widened = append(own.Widened, w)
			}
		}
		if len(own.Widened) > 0 {
			out = append(out, own)
		}
	}
	return out
}

// admitting returns the time of the change that widened the server of a call and led to its verdict, or zero.
func (c *changes) admitting(f api.Flow) time.Time {
	ofServer := func(w api.Widening) bool { return w.Service == f.Server && w.Direction != "egress" }
	for _, shared := range c.list {
		if shared.Time.After(f.ChangedAt) {
			break
		}
		if shared.applied[f.Node].Equal(f.ChangedAt) && slices.ContainsFunc(shared.Widened, ofServer) {
			return shared.Time
		}
	}
	return time.Time{}
}
