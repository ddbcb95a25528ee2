package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	// Linux assigns these ports to listeners that request none (the default of net.ipv4.ip_local_port_range).
	ephemeralFirst, ephemeralLast = 32768, 60999
	// firstUnprivileged is the lowest port that an inferred range may include.
	firstUnprivileged = 1024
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
	undeclared := slices.DeleteFunc(slices.Clone(edges), func(e *Edge) bool { return s.declared[e.Server.Service][ports{e.Protocol, e.Port}] })
	for _, list := range dynamicByPair(undeclared) {
		s.findPools(list)
		s.findEphemeralListener(list)
	}
}

// findPools handles servers that open a port per transfer, such as passive FTP and RTP. edges are sorted by port.
func (s *suggester) findPools(edges []*Edge) {
	for _, p := range poolsOf(edges) {
		for _, e := range edges {
			if p.Contains(e.Key) {
				s.dynamic[e] = dynamicPort{portRange{e.Protocol, p.First, p.Last}, "the port changes with each transfer; compare this range with the server's configuration."}
			}
		}
	}
}

// findEphemeralListener handles workloads that may let the kernel choose their port, such as Erlang nodes and Java RMI.
// A port that several workloads of the server share is fixed.
func (s *suggester) findEphemeralListener(edges []*Edge) {
	for _, e := range edges {
		if _, pooled := s.dynamic[e]; !pooled && e.Client.Kind == identity.Pod && len(e.Servers.Items) == 1 && e.Port >= ephemeralFirst && e.Port <= ephemeralLast {
			s.dynamic[e] = dynamicPort{portRange{e.Protocol, ephemeralFirst, ephemeralLast}, "the server may pick a new port at each start; declare the port if it is fixed."}
		}
	}
}
