package shadow

import (
	"context"
	"crypto/sha256"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// countsRequest requests the policy counters of a node.
type countsRequest struct {
	Digest store.Hash // of the sender's policies
}

// nodeCounts is the response to a countsRequest. Policies are named by their store key.
type nodeCounts struct {
	Same      bool                  // the node has the sender's policies
	Texts     map[string]store.Hash // its policies, unless Same
	Workloads int
	Used      map[string]*use // policies that select a workload of the node or have counted a connection
	Ledger    uint64          `json:",omitempty"` // the sum of its copy
}

// use has the counts of one or more nodes for a policy.
type use struct {
	Hits     *store.PolicyHits  `json:",omitempty"` // of an active policy
	Evidence *store.Evidence    `json:",omitempty"` // of a shadow
	Selected []identity.Service `json:",omitempty"` // services with a running workload that a shadow selects
	Started  []identity.Service `json:",omitempty"` // of these, those that were seen starting since it was applied
	Held     []string           `json:",omitempty"` // why the automatic promotion of a shadow with enough evidence waits
}

// Counts has the rule counters and the shadow evidence of a set of nodes. Nodes that have another version of a
// policy do not contribute to it.
type Counts struct {
	api.Coverage

	tr       *Tracker
	policies *desired.Policies
	texts    map[string]store.Hash
	at       time.Time
	only     string                // the node, if the cluster has others that were not asked
	same     api.PolicyForce       // the nodes that have these policies, and their workloads
	differ   map[string]difference // nodes whose policies differ from these
	used     map[string]*use
	stakes   map[string]*stake // see [Counts.findStakes]
}

// difference describes a node whose policies are not the ones that were counted.
type difference struct {
	workloads int
	lacks     map[string]bool // policies that are absent there or have another text
}

// Collect queries one node or [api.AllNodes] for the current policies. It can take seconds if a node does not
// respond, so the caller must hold no lock. Only the failure of a named node is an error.
func (tr *Tracker) Collect(ctx context.Context, nodes string) (*Counts, error) {
	c := &Counts{
		tr:       tr,
		policies: tr.desired.Snapshot().Policies,
		at:       time.Now(),
		differ:   map[string]difference{},
		used:     map[string]*use{},
	}
	if nodes != api.AllNodes && !tr.hub.Alone() {
		c.only = nodes
	}
	var q countsRequest
	c.texts, q.Digest = textsOf(c.policies)
	var err error
	copies := map[uint64]string{}
	c.Coverage, err = tr.counts.Gather(ctx, nodes, q, func(node string, n nodeCounts) {
		c.add(node, n)
		copies[n.Ledger] = node
	})
	c.stakes = c.findStakes()
	if tr.ledger != nil && c.only == "" {
		tr.ledger.CatchUp(ctx, copies)
		c.addKept()
	}
	return c, err
}

// Policies returns the policies that were counted.
func (c *Counts) Policies() *desired.Policies { return c.policies }

// Active returns on how many nodes the current version of a policy or shadow is active. OfNodes includes the nodes
// that did not answer.
func (c *Counts) Active(ref store.PolicyRef) api.PolicyForce {
	out := api.PolicyForce{OfNodes: c.Answered + len(c.Missing)}
	if _, known := c.texts[ref.StoreKey()]; !known {
		return out
	}
	out.Nodes = c.same.Nodes
	out.Workloads = c.same.Workloads
	for _, n := range c.differ {
		if !n.lacks[ref.StoreKey()] {
			out.Nodes++
			out.Workloads += n.workloads
		}
	}
	return out
}

// Totals returns how many connections a shadow would let pass as before, would deny, and would newly allow.
func (c *Counts) Totals(ref store.PolicyRef) (passed, denied, opened uint64) {
	if e := c.evidence(ref); e != nil {
		return e.Passed, e.Denied, e.Opened
	}
	return 0, 0, 0
}

func (c *Counts) add(node string, n nodeCounts) {
	for key, u := range n.Used {
		text, known := c.texts[key]
		sameText := n.Same || n.Texts[key] == text
		if !known || !sameText || u == nil {
			continue
		}
		if c.used[key] == nil {
			c.used[key] = &use{}
		}
		c.used[key].add(u)
	}
	if n.Same {
		c.same.Nodes++
		c.same.Workloads += n.Workloads
		return
	}
	d := difference{workloads: n.Workloads, lacks: map[string]bool{}}
	for key, text := range c.texts {
		if n.Texts[key] != text {
			d.lacks[key] = true
		}
	}
	c.differ[node] = d
}

// textsOf returns the hash of each policy and of all.
func textsOf(snap *desired.Policies) (map[string]store.Hash, store.Hash) {
	texts := make(map[string]store.Hash, len(snap.ByRef))
	all := sha256.New()
	for _, ref := range snap.Refs() {
		text := store.HashOf(snap.ByRef[ref].Text)
		texts[ref.StoreKey()] = text
		all.Write([]byte(ref.StoreKey()))
		all.Write(text[:])
	}
	return texts, store.Hash(all.Sum(nil))
}

// localCounts serves a countsRequest.
func (tr *Tracker) localCounts(_ context.Context, q countsRequest) (nodeCounts, error) {
	snap := tr.desired.Snapshot().Policies
	texts, digest := textsOf(snap)
	out := nodeCounts{Same: digest == q.Digest, Workloads: tr.dataplane.Count(), Used: map[string]*use{}, Ledger: tr.ledger.Sum()}
	if !out.Same {
		out.Texts = texts
	}
	selected := tr.localSelection(snap)
	for ref := range snap.ByRef {
		key := ref.StoreKey()
		if ref.Shadow {
			if e := tr.shadows.copyOf(ref); e != nil && e.Text == texts[key] {
				out.Used[key] = tr.shadowUse(e, selected[ref])
				if e.After > 0 {
					out.Used[key].Held = tr.holdOf(ref).reasons
				}
			}
			continue
		}
		h := tr.hits.copyOf(ref.Key)
		if h == nil {
			continue
		}
		counted := len(h.Rules) > 0 || !h.Rest.Last.IsZero()
		if counted || len(selected[ref]) > 0 {
			out.Used[key] = &use{Hits: h}
		}
	}
	return out, nil
}

// localSelection returns the local workloads that each policy and shadow selects.
func (tr *Tracker) localSelection(snap *desired.Policies) map[store.PolicyRef][]*identity.Workload {
	out := map[store.PolicyRef][]*identity.Workload{}
	for _, w := range tr.index.View().Workloads {
		if !w.Local {
			continue
		}
		for _, ref := range snap.Selecting(w) {
			out[ref] = append(out[ref], w)
		}
	}
	return out
}

func (tr *Tracker) shadowUse(e *store.Evidence, selected []*identity.Workload) *use {
	u := &use{Evidence: e}
	for _, w := range selected {
		u.Selected = union(u.Selected, w.Service)
		if tr.startSeen(w.ID) && !w.Since.Before(e.Since) {
			u.Started = union(u.Started, w.Service)
		}
	}
	return u
}
