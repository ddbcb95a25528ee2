package cluster

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// ClusterStatus queries every live member and returns the state of the cluster.
func (c *Member) ClusterStatus(ctx context.Context) (api.ClusterStatus, error) {
	if c == nil {
		return api.ClusterStatus{}, errAlone
	}
	out := api.ClusterStatus{
		Name:        c.settings.Name,
		Node:        c.cfg.Node,
		Fingerprint: fingerprint(c.State.KeyOf(c.cfg.Node)),
		Encrypted:   c.EncryptsWith(),
		Registers:   c.State.RegistersHash(),
		Books:       c.nodeStates(),
		Members:     c.members(),
		Convergence: c.propagation.row(),
		StartWait:   c.starts.spans.row(),
		Counters:    c.counters(),
		Refused:     c.refusals.rows(),
	}
	c.queryPositions(ctx, out.Members)
	return out, nil
}

func fingerprint(key ed25519.PublicKey) string {
	if key == nil {
		return ""
	}
	return gossip.Fingerprint(key)
}

// nodeStates lists the node states that this node has, by owner and kind.
func (c *Member) nodeStates() []api.ClusterBook {
	out := []api.ClusterBook{}
	for _, h := range c.State.Heads() {
		out = append(out, api.ClusterBook{
			Owner:   h.Owner,
			Kind:    h.Kind.String(),
			Version: fmt.Sprintf("%d.%d", h.Version.Epoch, h.Version.Seq),
			Entries: int(h.Count),
			Root:    hex.EncodeToString(h.Root[:]),
		})
	}
	return out
}

// members lists the current members and nodes whose endpoints were restored from the store, except removed ones.
func (c *Member) members() []api.ClusterMember {
	out := []api.ClusterMember{}
	seen := map[string]bool{}
	for _, m := range c.Members() {
		seen[m.Node] = true
		address := "" // for a node that was never reached
		if m.Address.IsValid() {
			address = m.Address.String()
		}
		out = append(out, api.ClusterMember{
			Node:        m.Node,
			Address:     address,
			State:       string(m.Status),
			Since:       m.Since,
			Heard:       m.Heard,
			Program:     m.Program,
			Protocol:    m.Speaks,
			Fingerprint: fingerprint(c.State.KeyOf(m.Node)),
		})
	}
	for _, owner := range c.State.Owners() {
		if !seen[owner] {
			out = append(out, c.unseenMember(owner))
		}
	}
	out = slices.DeleteFunc(out, func(m api.ClusterMember) bool {
		return m.State == string(gossip.Dead) && c.absences.isRemoved(m.Node)
	})
	workloads := map[string]int{}
	for _, w := range c.index.View().Workloads {
		if w.Local {
			workloads[c.cfg.Node]++
		} else {
			workloads[w.Node]++
		}
	}
	for i := range out {
		out[i].Workloads = workloads[out[i].Node]
	}
	slices.SortFunc(out, func(a, b api.ClusterMember) int { return cmp.Compare(a.Node, b.Node) })
	return out
}

// unseenMember describes a node that is known only from the stored state.
func (c *Member) unseenMember(node string) api.ClusterMember {
	m := api.ClusterMember{
		Node:        node,
		State:       string(gossip.Dead),
		Since:       c.health.StartTime(),
		Fingerprint: fingerprint(c.State.KeyOf(node)),
		Error:       "not seen since this daemon started",
	}
	if err := c.Waits(); err != nil && node == c.cfg.Node {
		m.Error = err.Error()
	}
	return m
}

func (c *Member) counters() api.ClusterCounters {
	n := c.Counts()
	return api.ClusterCounters{
		Refused:  n.Refused.Load(),
		Overflow: n.Overflow.Load(),
		Unsent:   n.Unsent.Load(),
		Starts:   c.starts.total.Load(),
		Unheard:  c.starts.unconfirmed.Load(),
	}
}

// ClusterForce asks all nodes which of this node's policies are active there.
func (c *Member) ClusterForce(ctx context.Context) (api.ClusterForce, error) {
	if c == nil {
		return api.ClusterForce{}, errAlone
	}
	ctx = fanout.WithWait(ctx, positionWait)
	var policyRefs []store.PolicyRef
	var writes []gossip.Record
	state := c.desired.Snapshot()
	snap := state.Policies
	for _, s := range snap.Refs() {
		if rec, known := c.State.Look(desired.ClassPolicy, s.StoreKey()); known && snap.ByRef[s].From == store.SourceAPI {
			policyRefs = append(policyRefs, s)
			writes = append(writes, rec)
		}
	}
	out := api.ClusterForce{Generation: state.Generation, Policies: map[string]api.PolicyForce{}}
	forces := make([]api.PolicyForce, len(policyRefs))
	request := activeRequest{List: writesOf(writes)}
	coverage, err := c.calls.active.Gather(ctx, api.AllNodes, request, func(node string, a activeResponse) {
		out.Nodes = append(out.Nodes, a.row(node, count.Of(len(a.Lack), "policy is", "policies are")+" not active there yet"))
		for k := range forces {
			if !slices.Contains(a.Lack, uint32(k)) {
				forces[k].Nodes++
				forces[k].Workloads += a.Workloads
			}
		}
	})
	for _, m := range coverage.Missing {
		out.Nodes = append(out.Nodes, api.NodeForce{Node: m.Node, Error: m.Reason})
	}
	slices.SortFunc(out.Nodes, func(a, b api.NodeForce) int { return cmp.Compare(a.Node, b.Node) })
	for k, s := range policyRefs {
		forces[k].OfNodes = len(out.Nodes)
		out.Policies[s.String()] = forces[k]
	}
	return out, err
}

// Summary counts the members. It returns nil on a single node.
func (c *Member) Summary() *api.Members {
	if c == nil {
		return nil
	}
	return &api.Members{Name: c.settings.Name, Alive: 1 + len(c.others(gossip.Alive)), Dead: c.others(gossip.Dead)}
}
