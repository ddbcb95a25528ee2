package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// rollout tracks which replicated writes are active on this node.
type rollout struct {
	mu      sync.Mutex
	at      map[gossip.ID]gossip.Timestamp // limited by the number of replicated keys
	settled bool                           // all workloads had applied the writes at the last change
	moved   chan struct{}                  // closed at the next change
}

func newRollout() *rollout {
	return &rollout{at: map[gossip.ID]gossip.Timestamp{}, moved: make(chan struct{})}
}

func (r *rollout) mark(writes []gossip.Record, settled bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range writes {
		r.at[rec.ID()] = rec.Time
	}
	r.settled = settled
	close(r.moved)
	r.moved = make(chan struct{})
}

// nextChange returns a channel that is closed at the next call of mark.
func (r *rollout) nextChange() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.moved
}

func (r *rollout) isActive(rec gossip.Record) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, marked := r.at[rec.ID()]
	return marked && at == rec.Time
}

func (r *rollout) isSettled() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.settled
}

// MarkActive records that writes are active on this node; settled means in all of its workloads.
func (c *Member) MarkActive(writes []gossip.Record, settled bool) {
	if c != nil {
		c.rollout.mark(writes, settled)
	}
}

// activeRequest asks a node whether, and when, writes are active there.
type activeRequest struct {
	_    struct{} `cbor:",toarray"`
	List []writeTime
	Wait bool // wait until they are active
}

// writeTime identifies a write without its value.
type writeTime struct {
	_     struct{} `cbor:",toarray"`
	Class string
	Key   string
	Time  uint64
}

// activeResponse is the reply to an activeRequest.
type activeResponse struct {
	_          struct{} `cbor:",toarray"`
	Lack       []uint32 // the indexes of the writes that are not active on the node
	Refused    []string // the reasons for the writes that the node rejects
	Workloads  int      // workloads that have applied the node's active writes
	Of         int      // all workloads of the node
	Generation uint64
}

// row converts the response of a node. lacking is the error if writes are neither active nor refused there.
func (a activeResponse) row(node, lacking string) api.NodeForce {
	out := api.NodeForce{Node: node, InForce: len(a.Lack) == 0, Workloads: a.Workloads, Of: a.Of}
	if !out.InForce {
		reasons := a.Refused[:min(3, len(a.Refused))]
		out.Error = cmp.Or(strings.Join(reasons, "; "), lacking)
	}
	return out
}

func writesOf(list []gossip.Record) []writeTime {
	out := make([]writeTime, 0, len(list))
	for _, rec := range list {
		out = append(out, writeTime{Class: rec.Class, Key: rec.Key, Time: uint64(rec.Time)})
	}
	return out
}

// onActive serves an activeRequest.
func (c *Member) onActive(ctx context.Context, _ string, q activeRequest) (activeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, desired.SyncTimeout)
	defer cancel()
	for {
		moved := c.rollout.nextChange()
		a := c.missingWrites(q.List)
		decided := len(a.Lack) == len(a.Refused) // every write is active or refused
		if !q.Wait || decided {
			a.Workloads = c.upToDate(ctx)
			a.Of = c.dataplane.Count()
			return a, nil
		}
		select {
		case <-moved:
		case <-time.After(time.Second): // a write may have been refused or superseded meanwhile
		case <-ctx.Done():
			a.Of = c.dataplane.Count()
			return a, nil
		}
	}
}

// missingWrites lists the writes that are not active here. A superseded write counts as active if its successor is.
func (c *Member) missingWrites(list []writeTime) activeResponse {
	a := activeResponse{Generation: c.desired.Snapshot().Generation}
	// If the writes include the emergency switch, a mode record counts as active once the current modes agree with it.
	// Such masks change no mode here, and applying them formally may have to wait for another change.
	switched := slices.ContainsFunc(list, func(w writeTime) bool { return w.Class == desired.ClassSwitch })
	isActive := func(rec gossip.Record) bool { return c.rollout.isActive(rec) || (switched && c.desired.Reflects(rec)) }
	for i, w := range list {
		written := gossip.Timestamp(w.Time)
		rec, known := c.State.Look(w.Class, w.Key)
		if known && rec.Time >= written && isActive(rec) {
			continue
		}
		a.Lack = append(a.Lack, uint32(i))
		if err := c.refusals.reason(gossip.ID{Class: w.Class, Key: w.Key}, written); err != nil {
			a.Refused = append(a.Refused, err.Error())
		}
	}
	return a
}

// upToDate returns how many workloads have applied the active state, and synchronizes them if some had not.
func (c *Member) upToDate(ctx context.Context) int {
	if c.rollout.isSettled() {
		return c.dataplane.Count()
	}
	return c.dataplane.Sync(ctx, "cluster asks")
}
