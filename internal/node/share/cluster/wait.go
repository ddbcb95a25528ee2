package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

const (
	// measuredNodes limits the nodes sampled for the propagation time of a write.
	measuredNodes = 32
	// measureWait limits how long their replies are awaited.
	measureWait = 10 * time.Second
	// keptSamples limits the retained durations.
	keptSamples = 1024
)

// convergence measures how long the writes of this node take to become active on others.
type convergence struct {
	mu      sync.Mutex
	samples []time.Duration // the latest, as a ring
	next    int
	missed  atomic.Uint64
	busy    atomic.Bool // one write is measured at a time
}

func (v *convergence) add(d time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.samples) < keptSamples {
		v.samples = append(v.samples, d)
		return
	}
	v.samples[v.next] = d
	v.next = (v.next + 1) % keptSamples
}

// row returns nil if nothing was measured.
func (v *convergence) row() *api.Convergence {
	v.mu.Lock()
	sorted := slices.Clone(v.samples)
	out := &api.Convergence{Samples: len(sorted), Missed: v.missed.Load()}
	v.mu.Unlock()
	if len(sorted) == 0 {
		return nil
	}
	slices.Sort(sorted)
	percentile := func(p int) float64 { return sorted[min(len(sorted)-1, len(sorted)*p/100)].Seconds() }
	out.P50 = percentile(50)
	out.P99 = percentile(99)
	return out
}

// measure times in the background how long a write takes to become active on the other nodes.
func (c *Member) measure(writes []gossip.Record, begin time.Time) {
	wasBusy := c.propagation.busy.Swap(true)
	if wasBusy {
		return
	}
	c.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(c.life, measureWait)
		defer cancel()
		nodes := c.others(gossip.Alive)
		rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		c.awaitActive(ctx, nodes[:min(len(nodes), measuredNodes)], writes, begin)
		c.propagation.busy.Store(false)
	})
}

// member returns a current or recent member. Its status is empty if the node is unknown.
func (c *Member) member(node string) gossip.Member {
	members := c.Members()
	if i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Node == node }); i >= 0 {
		return members[i]
	}
	return gossip.Member{}
}

// others lists the other nodes in a status. Removed nodes do not count as dead.
func (c *Member) others(s gossip.Status) []string {
	var out []string
	retired := c.retired()
	for _, m := range c.Members() {
		if m.Node == c.cfg.Node || m.Status != s {
			continue
		}
		if s == gossip.Dead && retired(m.Node) {
			continue
		}
		out = append(out, m.Node)
	}
	return out
}

// Await waits until the writes are active on all live members, for at most span. It returns nil on a single node.
func (c *Member) Await(ctx context.Context, span string, writes []gossip.Record, begin time.Time) []api.NodeForce {
	wait, err := time.ParseDuration(span)
	if c == nil || err != nil { // the request's span was validated
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return c.awaitActive(ctx, c.others(gossip.Alive), writes, begin)
}

// Overwritten describes the writes that another node has superseded.
func (c *Member) Overwritten(writes []gossip.Record) (out []string) {
	if c == nil {
		return nil
	}
	for _, rec := range writes {
		current, known := c.State.Look(rec.Class, rec.Key)
		if !known || current.Time <= rec.Time || current.Node == rec.Node {
			continue
		}
		subject := "the mode of " + rec.Key
		if isSwitch(rec) {
			subject = "the emergency switch"
		}
		if s, err := store.ParsePolicyRef(rec.Key); rec.Class == desired.ClassPolicy && err == nil {
			subject = s.String()
		}
		out = append(out, fmt.Sprintf("%s was changed on %s at the same time; for the result, see: bulkhead policy history",
			subject, current.Node))
	}
	return out
}

// awaitActive queries nodes concurrently, up to a limit, and waits for all.
func (c *Member) awaitActive(ctx context.Context, nodes []string, writes []gossip.Record, begin time.Time) []api.NodeForce {
	q := activeRequest{List: writesOf(writes), Wait: true}
	out := make([]api.NodeForce, len(nodes))
	rpc.Each(nodes, func(i int, node string) { out[i] = c.awaitActiveOn(ctx, node, q, begin) })
	return out
}

// awaitActiveOn waits for one node, and records the propagation time.
func (c *Member) awaitActiveOn(ctx context.Context, node string, q activeRequest, begin time.Time) api.NodeForce {
	a, err := c.calls.active.Ask(ctx, node, q)
	out := a.row(node, "not active there yet")
	if err != nil {
		out = api.NodeForce{Node: node, Error: fanout.Missing(node, err).Reason}
	}
	if out.InForce {
		took := time.Since(begin)
		out.Seconds = took.Seconds()
		c.propagation.add(took)
	} else {
		c.propagation.missed.Add(1)
	}
	return out
}
