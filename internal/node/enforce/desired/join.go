package desired

import (
	"errors"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// joining is what a node stores about its entry into a cluster. It is immutable.
type joining struct {
	At       time.Time          `json:"at,omitzero"`        // zero while the node is not a member
	Alone    bool               `json:"alone,omitempty"`    // it had policies or services before
	Services []identity.Service `json:"services,omitempty"` // those services
	Kept     []gossip.ID        `json:"kept,omitempty"`     // sorted; see [JoinConflict]
}

// lastBrought is the highest timestamp of the state that nodes bring into a cluster. It is in 1970, so any write in the
// cluster overrides that state.
const lastBrought = gossip.Timestamp(1) << 48

// BroughtTime returns the timestamp of the state that this node brings into the cluster. It counts down with the time of
// joining, so that the earlier member wins and each record shows when it entered the cluster.
func (st *State) BroughtTime() gossip.Timestamp {
	return lastBrought - gossip.Timestamp(st.joining.Load().At.UnixMilli())
}

// BroughtLater reports whether a record was brought by a node that joined after this one.
func (st *State) BroughtLater(rec gossip.Record) bool {
	return rec.Time > lastBrought/2 && rec.Time < st.BroughtTime() // earlier releases use timestamps near zero
}

// NoteJoin records when this node first joined, and what it had then. wasMember is set if the node has stored the state
// of a cluster before. Call it before ApplyRemote.
func (st *State) NoteJoin(wasMember bool) error {
	j := &joining{}
	defer st.joining.Store(j)

	err := store.ReadValue(st.store, store.Joined, j)
	if !j.At.IsZero() {
		return err
	}
	j.At = st.now()

	upgraded := wasMember && !j.Alone // it joined under a release that recorded nothing
	if !upgraded {
		policies, policiesErr := st.store.Policies()
		services, servicesErr := st.store.Services()
		err = errors.Join(err, policiesErr, servicesErr)
		j.Alone = len(policies)+len(services) > 0
		for _, s := range services {
			j.Services = append(j.Services, s.Service())
		}
	}
	return errors.Join(err, store.PutValue(st.store, store.Joined, j))
}

// noteAlone records that a former member runs without a cluster, so that its return counts as joining.
func (st *State) noteAlone() {
	var j joining
	if st.cfg.Cluster != nil || store.ReadValue(st.store, store.Joined, &j) != nil || j.At.IsZero() {
		return
	}
	if err := store.PutValue(st.store, store.Joined, joining{Alone: true}); err != nil {
		st.log.Error("the end of the membership is not stored", "err", err)
	}
}
