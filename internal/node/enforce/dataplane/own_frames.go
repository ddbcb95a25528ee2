package dataplane

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A guard reports each frame that it drops as one that bypassed the rules in the namespace. That is wrong for two kinds
// of frames that a change causes: those that meet the old rules in one place and the new rules in the other, and the
// last segments of a revoked connection, which the namespace does not evaluate.

const (
	// frameTransit is how long a frame may take from the rules in the namespace to the guard.
	frameTransit = 50 * time.Millisecond
	// maxRecentChanges limits the changes that are remembered for records that have not been read yet.
	maxRecentChanges = 16
	// maxRevoked limits the revoked connections that are remembered for each workload.
	maxRevoked = 1024
	// retransmitsFor exceeds the time for which the kernel retransmits a segment, which is about a quarter of an hour.
	retransmitsFor = 20 * time.Minute
)

// recentChanges has the latest changes of a workload's rules. The zero value is ready for use.
type recentChanges struct {
	mu   sync.Mutex
	list []*recentChange
}

type recentChange struct {
	began, ended time.Time       // ended is zero while it applies
	enforced     [2]policy.Sides // before and after, without the peers that the change leaves alone
	unknown      bool            // the rules before it were another daemon's, so any verdict may differ
}

// begin records a change, which lasts until end is called.
func (c *recentChanges) begin(before, after firewall.Spec) (end func()) {
	change := &recentChange{began: time.Now()}
	for i, spec := range []firewall.Spec{before, after} {
		if spec.Mode == policy.Enforce {
			change.enforced[i] = spec.Sides
		}
	}
	was, is := &change.enforced[0], &change.enforced[1]
	reduceToDifference(&was.Egress, &is.Egress)
	reduceToDifference(&was.Ingress, &is.Ingress)
	c.add(change)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		change.ended = time.Now()
	}
}

// maxReducedEntries limits the difference to which two sides are reduced. A larger one is rare, and costs more to extract.
const maxReducedEntries = 64

// reduceToDifference removes the entries of the peers for which two sides have the same. The verdicts then still differ for
// exactly the same calls, and a list of thousands of peers is not retained for one that was replaced.
func reduceToDifference(before, after *policy.Side) {
	sameKind := before.Isolated == after.Isolated && slices.Equal(before.Names, after.Names)
	if !sameKind || before.Entries.DiffersByMore(after.Entries, maxReducedEntries) || !before.Denied.Equal(after.Denied) {
		return
	}
	removed, added := before.Entries.Diff(after.Entries)
	differing := append(removed, added...)

	for _, side := range []*policy.Side{before, after} {
		kept := map[policy.Entry]bool{}
		for _, changed := range differing {
			for e := range side.Entries.Around(changed.Peer.Addr()) {
				kept[e] = true
			}
			for e := range side.Entries.Within(changed.Peer) {
				kept[e] = true
			}
		}
		side.Entries = policy.ListOf(slices.Collect(maps.Keys(kept))...)
	}
}

// beginTakeover is like begin, for the first write to inherited rules. They differ after a restore, for example.
func (c *recentChanges) beginTakeover() (end func(differed bool)) {
	change := &recentChange{began: time.Now(), unknown: true}
	c.add(change)
	return func(differed bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		change.ended, change.unknown = time.Now(), differed
	}
}

func (c *recentChanges) add(change *recentChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.list) == maxRecentChanges {
		c.list = slices.Delete(c.list, 0, 1)
	}
	c.list = append(c.list, change)
}

// expire releases the memory of earlier policies. No change may be in progress.
func (c *recentChanges) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = slices.DeleteFunc(c.list, func(x *recentChange) bool { return time.Since(x.ended) > logLag })
}

// at returns the changes that were in progress at a time.
func (c *recentChanges) at(t time.Time) (out []recentChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range c.list {
		if !t.Before(x.began) && (x.ended.IsZero() || t.Sub(x.ended) < frameTransit) {
			out = append(out, *x)
		}
	}
	return out
}

// revokedConnections has the TCP connections whose dropped segments were attributed to a change. A connection that the kernel
// cannot close retransmits until its program closes it, and its socket may be gone when the last record is read. The zero
// value is ready for use.
type revokedConnections struct {
	mu    sync.Mutex
	since map[[2]netip.AddrPort]time.Time
}

func endsOf(r *flow.Record) [2]netip.AddrPort {
	return [2]netip.AddrPort{netip.AddrPortFrom(r.Client, r.ClientPort), netip.AddrPortFrom(r.Server, r.Port)}
}

func (c *revokedConnections) has(r *flow.Record) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	since, known := c.since[endsOf(r)]
	return known && r.Time.Sub(since) < retransmitsFor
}

func (c *revokedConnections) add(r *flow.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since == nil {
		c.since = map[[2]netip.AddrPort]time.Time{}
	}
	maps.DeleteFunc(c.since, func(_ [2]netip.AddrPort, since time.Time) bool { return r.Time.Sub(since) >= retransmitsFor })
	if len(c.since) < maxRevoked {
		c.since[endsOf(r)] = r.Time
	}
}

// causedByChange reports whether a frame that the guard dropped has passed the rules in the namespace.
func (w *workload) causedByChange(r *flow.Record) bool {
	switch {
	case !r.Server.IsValid():
		return false
	case r.Protocol != identity.TCP:
		return w.metOtherRules(r)
	case w.revoked.has(r):
		return true
	}

	caused := w.metOtherRules(r) || w.endsConnection(r)
	if caused {
		w.revoked.add(r)
	}
	return caused
}

// servedAccess returns the call to which a frame would be a response.
func servedAccess(r *flow.Record) ruleset.Access {
	return ruleset.Access{Peer: r.Server, Proto: r.Protocol, Port: r.ClientPort}
}

// metOtherRules reports whether the verdict for a frame was changing when it was sent.
func (w *workload) metOtherRules(r *flow.Record) bool {
	request := ruleset.Access{Peer: r.Server, Proto: r.Protocol, Port: r.Port}
	served := servedAccess(r)
	verdicts := func(sides policy.Sides) [2]bool {
		byName, _ := w.names.Known().Openings(r.Server, sides.Egress.Names)
		p := ruleset.NewPermissions(firewall.Spec{Mode: policy.Enforce, Sides: sides}, func(netip.Addr) []policy.Entry { return byName })
		return [2]bool{p.Allows(policy.Egress, request), p.Allows(policy.Ingress, served)}
	}
	for _, change := range w.recent.at(r.Time) {
		before, after := change.enforced[0], change.enforced[1]
		// The record of an ICMP error or reply does not show its request.
		if change.unknown || verdicts(before) != verdicts(after) || r.Protocol.IsICMP() && !before.Equal(after) {
			return true
		}
	}
	return false
}

// endsConnection reports whether the kernel has sent a segment for a connection that is finished or revoked. A dropped
// response that policy allows is neither, because that is an outage.
func (w *workload) endsConnection(r *flow.Record) bool {
	d, err := sockdiag.OpenPath(w.Record().NetNS)
	if err != nil {
		return false
	}
	defer d.Close()

	ends := endsOf(r)
	exists, finished := d.Connection(ends[0], ends[1])

	// A revoked outgoing connection stays open if the kernel cannot close it, or if its origin was unknown.
	outgoing := r.ClientPort >= w.ClientPorts()
	return finished || exists && (outgoing || !ruleset.NewSidePermissions(w.Spec().Sides.Ingress).Allows(servedAccess(r)))
}
