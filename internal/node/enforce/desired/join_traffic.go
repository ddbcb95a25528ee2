package desired

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// A policy that only the other host had also selects an equally named project on this one, whose traffic its writer never
// saw. If it would deny that traffic, this node withholds it. Cluster-wide policies are meant for every host, and apply.

// noteEdgesAlone loads the edges that this node learned before it joined. The caller holds the change lock.
func (st *State) noteEdgesAlone(wasMember bool) error {
	if st.cfg.Kubernetes != nil {
		return nil // names mean the same on all nodes
	}
	b := &st.brought
	if err := store.ReadValue(st.store, store.AloneUntil, &b.aloneUntil); err != nil {
		return err
	}
	firstJoin := b.aloneUntil.IsZero()
	if firstJoin && wasMember {
		return nil
	}
	if firstJoin {
		b.aloneUntil = st.now()
	}

	edges, _, err := st.store.Learned()
	if err != nil {
		return err
	}
	for _, e := range edges {
		if !e.First.After(b.aloneUntil) && e.Passed() > 0 && !e.Refused() {
			b.edges = append(b.edges, e)
		}
	}
	if firstJoin && len(b.edges) > 0 {
		return store.PutValue(st.store, store.AloneUntil, b.aloneUntil)
	}
	return nil
}

// mayWithhold reports whether a record adds a namespaced policy that was written before this node joined.
func (st *State) mayWithhold(rec gossip.Record) bool {
	if rec.Class != ClassPolicy || !rec.Time.Time().Before(st.brought.aloneUntil) {
		return false
	}
	ref, err := store.ParsePolicyRef(rec.Key)
	_, exists := st.Snapshot().Policies.ByRef[ref]
	return err == nil && !exists && !ref.Shadow && ref.Namespace != ""
}

// withheld returns the policies that would deny what this node learned alone, each with one such edge. It evaluates all
// policies of the cluster, because one may allow what another isolates. The caller holds the change lock.
func (st *State) withheld(records []gossip.Record) map[store.PolicyRef]flow.Key {
	if len(st.brought.edges) == 0 || !slices.ContainsFunc(records, st.mayWithhold) {
		return nil
	}
	without, with := st.newPlan(CauseCluster), st.newPlan(CauseCluster)
	for _, rec := range st.replicated().keys.List(ClassPolicy) {
		// applyRecords reports the records that are invalid or in conflict.
		if st.joinConflict(with, rec, nil) == nil && with.applyPolicyRecord(rec) == nil && !st.mayWithhold(rec) {
			_ = without.applyPolicyRecord(rec)
		}
	}

	// A withheld policy may have allowed other edges, so repeat until nothing more breaks.
	out := map[store.PolicyRef]flow.Key{}
	for {
		found := st.breaking(without, with)
		if len(found) == 0 {
			return out
		}
		maps.Copy(out, found)
		for ref := range found {
			delete(with.Wanted, ref)
		}
	}
}

// breaking returns the policies that only one plan has, and that select an end at which it newly denies an edge.
func (st *State) breaking(without, with *Plan) map[store.PolicyRef]flow.Key {
	before, errBefore := state.NewPolicies(without.Wanted, without.At)
	after, errAfter := state.NewPolicies(with.Wanted, with.At)
	if errBefore != nil || errAfter != nil {
		return nil
	}

	// Modes arrive separately, so assume the strictest.
	enforced := state.NewModes(state.Config{Default: policy.Enforce}, nil)
	now := st.Snapshot().WithoutQuarantines()
	worldBefore, worldAfter := now.With(before, enforced).World(), now.With(after, enforced).World()

	out := map[store.PolicyRef]flow.Key{}
	for i := range st.brought.edges {
		edge := &st.brought.edges[i]
		seen := resolve.SeenEdge(now.View, edge)
		if _, verdict, ok := worldBefore.Strictest(&seen); !ok || verdict == policy.Deny {
			continue
		}
		decision, _, _ := worldAfter.Strictest(&seen)
		for _, p := range atDenyingEnds(after.Set, &seen, decision) {
			ref := state.PolicyRefOf(p)
			_, stays := without.Wanted[ref]
			if _, wanted := with.Wanted[ref]; wanted && !stays {
				out[ref] = edge.Key
			}
		}
	}
	return out
}

// atDenyingEnds returns the policies that select the ends at which a decision denies an edge.
func atDenyingEnds(set *policy.Set, e *simulate.Edge, d policy.Decision) (out []*policy.Policy) {
	add := func(peers []identity.Peer, side policy.SideDecision, direction policy.Direction) {
		for _, peer := range peers {
			if peer.Workload != nil && side.Under(policy.Enforce) == policy.Deny {
				out = append(out, set.About(peer.Workload, direction)...)
			}
		}
	}
	add(e.Clients, d.Egress, policy.Egress)
	add(e.Servers, d.Ingress, policy.Ingress)
	return out
}
