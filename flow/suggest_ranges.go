package flow

import (
	"cmp"
	"math"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	// Linux assigns these ports to listeners that request none (the default of net.ipv4.ip_local_port_range).
	ephemeralFirst, ephemeralLast = 32768, 60999
	// firstUnprivileged is the lowest port that an inferred range may include.
	firstUnprivileged = 1024

	// minPoolPorts is the number of briefly used ports from which they are taken for samples of a pool.
	minPoolPorts = 6
	// poolGap separates pools below the ephemeral ports, where well-known ports are dense.
	poolGap = 500
	// poolMargin extends a pool at each end by this many average distances between its samples. For uniform
	// samples the real end lies further out with a probability of about e^-poolMargin.
	poolMargin = 4
)

// portRange is inclusive. The zero value is no range.
type portRange struct {
	protocol    identity.Protocol
	first, last uint16
}

// dynamicPort is the range that replaces an edge's port, with the reason.
type dynamicPort struct {
	portRange
	reason string
}

// findDynamicPorts finds the edges whose port will differ next time. A declared port is never dynamic.
func (s *suggester) findDynamicPorts(edges []*Edge) {
	byPair := map[Key][]*Edge{}
	for _, e := range edges {
		specific := e.Server.Kind == identity.Pod || e.Server.Kind == identity.Network || e.Server.Kind == identity.World && e.Server != End{}
		if specific && e.Protocol.HasPorts() && e.Port >= firstUnprivileged && len(e.VIPs.Items) == 0 && !s.declared[e.Server.Service][ports{e.Protocol, e.Port}] {
			k := e.Key
			k.Port = 0
			byPair[k] = append(byPair[k], e)
		}
	}
	for _, list := range byPair {
		slices.SortFunc(list, func(a, b *Edge) int { return cmp.Compare(a.Port, b.Port) })
		s.findPools(list)
		s.findEphemeralListener(list)
	}
}

// findPools handles servers that open a port per transfer, such as passive FTP and RTP. edges are sorted by port.
func (s *suggester) findPools(edges []*Edge) {
	brief := slices.DeleteFunc(slices.Clone(edges), func(e *Edge) bool { return e.times() > fewTimes })
	for len(brief) > 0 {
		n := 1
		for n < len(brief) && (brief[n].Port-brief[n-1].Port <= poolGap || brief[n-1].Port >= ephemeralFirst) {
			n++
		}
		if first, last := int(brief[0].Port), int(brief[n-1].Port); n >= minPoolPorts && last-first >= n-1 {
			pool := poolAround(brief[0].Protocol, first, last, n)
			for _, e := range edges {
				if pool.first <= e.Port && e.Port <= pool.last {
					s.dynamic[e] = dynamicPort{pool, "the port changes with each transfer; compare this range with the server's configuration."}
				}
			}
		}
		brief = brief[n:]
	}
}

// poolAround estimates a pool from n samples. Its ends are rounded, so that more samples rarely change them.
func poolAround(protocol identity.Protocol, first, last, n int) portRange {
	margin, floor := poolMargin*(last-first)/(n-1), firstUnprivileged
	if first >= ephemeralFirst {
		floor = ephemeralFirst
	}
	const step = 50
	return portRange{protocol, uint16(max((first-margin)/step*step, floor)), uint16(min((last+margin+step-1)/step*step, math.MaxUint16))}
}

// findEphemeralListener handles workloads that let the kernel choose their port, such as Erlang nodes and Java
// RMI. The port must have been seen to change, or be missing from a manifest that declares other ports.
func (s *suggester) findEphemeralListener(edges []*Edge) {
	list := slices.DeleteFunc(slices.Clone(edges), func(e *Edge) bool {
		_, pooled := s.dynamic[e]
		return pooled || e.Client.Kind != identity.Pod || len(e.Servers.Items) != 1 || e.Port < ephemeralFirst || e.Port > ephemeralLast
	})
	if len(list) == 0 {
		return
	}
	oldest := slices.MinFunc(list, func(a, b *Edge) int { return a.Last.Compare(b.Last) })
	changed := slices.ContainsFunc(list, func(e *Edge) bool {
		return e.First.Sub(oldest.Last) > occasion || e.Servers.Items[0].What != oldest.Servers.Items[0].What
	})
	if !changed && len(s.declared[oldest.Server.Service]) == 0 {
		return
	}
	for _, e := range list {
		s.dynamic[e] = dynamicPort{portRange{e.Protocol, ephemeralFirst, ephemeralLast}, "the server may pick a new port at each start; declare the port if it is fixed."}
	}
}
