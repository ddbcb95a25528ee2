package flow

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	// minPoolPorts is the minimum number of briefly used ports that form a pool.
	minPoolPorts = 6
	// poolGap is the largest distance between neighboring ports of one pool. It applies only below the ephemeral range,
	// where it keeps unrelated well-known ports from forming a pool. It also splits a pool of which few ports were seen,
	// so the generator asks for the range whenever one pool does not cover all ports.
	poolGap = 500
	// poolMargin extends a pool at each end by this many times the average distance between its
	// observed ports. If the ports are uniformly distributed, the real pool is larger with a
	// probability of about e^-poolMargin.
	poolMargin = 4
)

// Pool is a port range from which a server picks one port for each transfer, as in passive FTP.
type Pool struct {
	Key         // the edge, without a port
	First, Last uint16
}

// Pools returns the pools among the edges for which match returns true, in no particular order.
func Pools(edges []Edge, match func(*Edge) bool) (out []Pool) {
	var matching []*Edge
	for i := range edges {
		if e := &edges[i]; match(e) {
			matching = append(matching, e)
		}
	}
	for _, list := range dynamicByPair(matching) {
		out = append(out, poolsOf(list)...)
	}
	return out
}

// Contains reports whether an edge goes to a port of the pool.
func (p Pool) Contains(k Key) bool {
	port := k.Port
	k.Port = 0
	return k == p.Key && p.First <= port && port <= p.Last
}

// Reason returns the reason that [Holds] gives for holding the edges of a large pool.
func (p Pool) Reason() string {
	return fmt.Sprintf("%s used many ports of %s briefly, as data transfers do; "+
		"one decision covers them all, and accepting allows about %s-%d",
		p.Client, p.Server, PortName(p.Protocol, p.First), p.Last)
}

// dynamicByPair selects the edges whose port may be dynamic, and groups them by client, server and
// protocol. Each list is sorted by port.
func dynamicByPair(edges []*Edge) map[Key][]*Edge {
	out := map[Key][]*Edge{}
	for _, e := range edges {
		if mayBeDynamic(e) {
			k := e.Key
			k.Port = 0
			out[k] = append(out[k], e)
		}
	}
	for _, list := range out {
		slices.SortFunc(list, func(a, b *Edge) int { return cmp.Compare(a.Port, b.Port) })
	}
	return out
}

// mayBeDynamic reports whether an edge goes directly to an unprivileged port of a specific server.
func mayBeDynamic(e *Edge) bool {
	if !e.Protocol.HasPorts() || e.Port < firstUnprivileged || len(e.VIPs.Items) > 0 {
		return false
	}
	if e.Server.Kind == identity.World {
		return e.Server != End{}
	}
	return e.Server.Kind == identity.Pod || e.Server.Kind == identity.Network
}

// inOnePool reports whether two ports, in ascending order, are close enough to belong to the same pool.
func inOnePool(lower, higher uint16) bool { return higher-lower <= poolGap || lower >= ephemeralFirst }

// poolsOf finds the pools in one of the lists that dynamicByPair returns.
func poolsOf(edges []*Edge) (out []Pool) {
	brief := slices.DeleteFunc(slices.Clone(edges), func(e *Edge) bool { return e.times() > maxRareUses })
	for len(brief) > 0 {
		n := 1
		for n < len(brief) && inOnePool(brief[n-1].Port, brief[n].Port) {
			n++
		}
		first := int(brief[0].Port)
		last := int(brief[n-1].Port)
		if n >= minPoolPorts && last-first >= n-1 {
			k := brief[0].Key
			span := poolAround(brief[0].Protocol, first, last, n)
			k.Port = 0
			out = append(out, Pool{k, span.first, span.last})
		}
		brief = brief[n:]
	}
	return out
}

// poolAround estimates a pool from n observed ports between first and last. It rounds both ends, so
// that further observations rarely change them.
func poolAround(protocol identity.Protocol, first, last, n int) portRange {
	margin := poolMargin * (last - first) / (n - 1)
	floor := firstUnprivileged
	if first >= ephemeralFirst {
		floor = ephemeralFirst
	}
	const step = 50
	roundedDown := (first - margin) / step * step
	roundedUp := (last + margin + step - 1) / step * step
	return portRange{protocol: protocol, first: uint16(max(roundedDown, floor)), last: uint16(min(roundedUp, math.MaxUint16))}
}

// transferPool is a pool that is too large to be learned without review.
type transferPool struct {
	Pool
	accepted bool // at least one of its edges was accepted
}

// findTransfers finds the large pools of clients that also have a control connection to the server, and that tried none
// of its closed ports. Their ports do not count towards a scan.
func (r *reviewer) findTransfers(edges []Edge) {
	for _, p := range Pools(edges, func(e *Edge) bool { return e.Count() > 0 }) {
		t := &transferPool{Pool: p}
		hasControl := false
		probed := false
		var members []Key
		for _, e := range r.byClient[p.Client] {
			switch {
			case e.Server != p.Server || e.Protocol.IsICMP(): // unrelated to the pool
			case e.Count() == 0:
				probed = probed || e.Unanswered()
			case !p.Contains(e.Key):
				hasControl = true
			case countsAsScan(e):
				members = append(members, e.Key)
				t.accepted = t.accepted || e.Decision.Accepted
			}
		}
		if len(members) < scanPorts || !hasControl || probed {
			continue
		}
		r.ports[pair{p.Client, p.Server}] -= len(members)
		for _, k := range members {
			r.transfers[k] = t
		}
	}
}
