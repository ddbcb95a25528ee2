package desired

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// A node that joins receives all policies as one generation, so a rollback there would remove all of them. The node
// therefore replaces its policy history with that of an older node. A policy history consists of changes that lead back from the
// current state, so both nodes must have the same current state.

// PolicyHistoryRequest describes the node that asks for a policy history.
type PolicyHistoryRequest struct {
	State  store.Hash // of the replicated policies and modes
	Joined time.Time
}

// WantPolicyHistory marks this node as a new member.
func (st *State) WantPolicyHistory() {
	now := st.now()
	st.joined.Store(&now)
}

// PolicyHistoryWanted returns a request if this node is new and has neither adopted a policy history nor changed the
// cluster's state itself. After such a change, or if the policy history cannot be read, the node stops counting as new.
func (st *State) PolicyHistoryWanted() (PolicyHistoryRequest, bool) {
	joined := st.joined.Load()
	if joined == nil {
		return PolicyHistoryRequest{}, false
	}
	changedItself := false
	err := st.store.Generations(func(g store.Generation) bool {
		changedItself = g.Cause != CauseCluster && hasReplicatedChange(&g)
		return !changedItself
	})
	if changedItself || err != nil {
		st.joined.Store(nil)
		return PolicyHistoryRequest{}, false
	}
	return PolicyHistoryRequest{State: replicatedHash(st.Snapshot()), Joined: *joined}, true
}

// hasReplicatedChange reports whether a generation changes a mode or a policy of the API.
func hasReplicatedChange(g *store.Generation) bool {
	fromAPI := func(s *store.PolicyState) bool { return s != nil && s.From == store.SourceAPI }
	isReplicated := func(c store.PolicyChange) bool { return fromAPI(c.Before) || fromAPI(c.After) }
	return len(g.Modes) > 0 || slices.ContainsFunc(g.Changes, isReplicated)
}

// replicatedHash is equal on nodes that have the same modes and the same policies of the API.
func replicatedHash(s *Snapshot) store.Hash {
	lines := []string{api.ModeDefault}
	if s.Modes.DefaultSet {
		lines[0] = s.Modes.Default.String()
	}
	for ref, p := range s.Policies.ByRef {
		if p.From == store.SourceAPI {
			lines = append(lines, fmt.Sprintf("%s %x", ref, store.HashOf(p.Text)))
		}
	}
	for service, mode := range s.Modes.Own {
		lines = append(lines, fmt.Sprintf("%s %s", service, mode))
	}
	slices.Sort(lines)
	return store.HashOf(strings.Join(lines, "\n"))
}

// ExportPolicyHistory returns this node's policy history if it fits the request and has changes from before that node joined.
// Otherwise it is empty.
func (st *State) ExportPolicyHistory(r PolicyHistoryRequest) (store.PolicyHistory, error) {
	st.change.Lock()
	defer st.change.Unlock()
	if replicatedHash(st.Snapshot()) != r.State {
		return store.PolicyHistory{}, nil
	}
	return store.ExportPolicyHistory(st.store, func(g *store.Generation) bool {
		return g.Time.Before(r.Joined) && hasReplicatedChange(g)
	})
}

// AdoptPolicyHistory replaces this node's policy history with the response to a request, unless the state has changed since.
func (st *State) AdoptPolicyHistory(r PolicyHistoryRequest, h store.PolicyHistory) error {
	if len(h.Generations) == 0 {
		return nil
	}
	st.change.Lock()
	defer st.change.Unlock()
	if now, wanted := st.PolicyHistoryWanted(); !wanted || now.State != r.State {
		return nil
	}
	newest, err := store.ReplacePolicyHistory(st.store, h, st.Snapshot().Generation)
	if err != nil {
		return err
	}
	st.joined.Store(nil)
	st.swapSnapshot(func(next *Snapshot) { next.Generation = newest })
	st.log.Info("policy history adopted from the cluster", "generation", newest, "count", len(h.Generations))
	return nil
}

// LastCombined returns the number of the latest generation in which this daemon has combined changes, or 0.
func (st *State) LastCombined() uint64 { return st.combined.Load() }

// PartsWanted returns a request if a generation combines several changes.
func (st *State) PartsWanted() (PolicyHistoryRequest, bool) {
	g, _ := st.policyHistory().Latest(func(g *store.Generation) bool { return g.Combines > 0 }) // AdoptParts would fail too
	if g == nil {
		return PolicyHistoryRequest{}, false
	}
	return PolicyHistoryRequest{State: replicatedHash(st.Snapshot()), Joined: st.now()}, true
}

// AdoptParts replaces the generations that combine several changes with those changes, where another node's policy history has them.
func (st *State) AdoptParts(h store.PolicyHistory) error {
	st.change.Lock()
	defer st.change.Unlock()
	var parts []store.Generation
	err := st.store.Generations(func(g store.Generation) bool {
		for _, part := range g.Parts(h.Generations) {
			// It is listed as if this node had received it alone.
			part.Time, part.Cause, part.Who = g.Time, g.Cause, g.Who
			part.Requested, part.UID, part.PID, part.Files = false, nil, 0, nil
			parts = append(parts, part)
		}
		return true
	})
	if err != nil || len(parts) == 0 {
		return err
	}
	return store.PutParts(st.store, store.PolicyHistory{Generations: parts, Texts: h.Texts})
}
