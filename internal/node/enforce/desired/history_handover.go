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
// therefore replaces its history with that of an older node. A history consists of changes that lead back from the
// current state, so both nodes must have the same current state.

// HistoryRequest describes the node that asks for a history.
type HistoryRequest struct {
	State  store.Hash // of the replicated policies and modes
	Joined time.Time
}

// WantHistory marks this node as a new member.
func (st *State) WantHistory() {
	now := st.now()
	st.joined.Store(&now)
}

// HistoryWanted returns a request if this node is new and has neither adopted a history nor changed the
// cluster's state itself. After such a change, or if the history cannot be read, the node stops counting as new.
func (st *State) HistoryWanted() (HistoryRequest, bool) {
	joined := st.joined.Load()
	if joined == nil {
		return HistoryRequest{}, false
	}
	changedItself := false
	err := st.store.Generations(func(g store.Generation) bool {
		changedItself = g.Cause != CauseCluster && hasReplicatedChange(&g)
		return !changedItself
	})
	if changedItself || err != nil {
		st.joined.Store(nil)
		return HistoryRequest{}, false
	}
	return HistoryRequest{State: replicatedHash(st.Snapshot()), Joined: *joined}, true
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

// ExportHistory returns this node's history if it fits the request and has changes from before that node joined.
// Otherwise it is empty.
func (st *State) ExportHistory(r HistoryRequest) (store.History, error) {
	st.change.Lock()
	defer st.change.Unlock()
	if replicatedHash(st.Snapshot()) != r.State {
		return store.History{}, nil
	}
	return store.ExportHistory(st.store, func(g *store.Generation) bool {
		return g.Time.Before(r.Joined) && hasReplicatedChange(g)
	})
}

// AdoptHistory replaces this node's history with the response to a request, unless the state has changed since.
func (st *State) AdoptHistory(r HistoryRequest, h store.History) error {
	if len(h.Generations) == 0 {
		return nil
	}
	st.change.Lock()
	defer st.change.Unlock()
	if now, wanted := st.HistoryWanted(); !wanted || now.State != r.State {
		return nil
	}
	newest, err := store.ReplaceHistory(st.store, h, st.Snapshot().Generation)
	if err != nil {
		return err
	}
	st.joined.Store(nil)
	st.swapSnapshot(func(next *Snapshot) { next.Generation = newest })
	st.log.Info("policy history adopted from the cluster", "generation", newest, "count", len(h.Generations))
	return nil
}
