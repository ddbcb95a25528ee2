package flow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A few calls do not show where the port range of a server ends. This file takes a range from the published ports or from
// an answer, and asks for it if the observed ports form no single pool.

var (
	publishedRange = inferred("published-range", "the service publishes this range of ports.")
	answeredRange  = inferred("port-range", "an answer names this range of ports.")
)

// rangeKinds has the kind of question about the port range of the calls in a direction.
var rangeKinds = map[policy.Direction]string{policy.Ingress: proposal.Ports, policy.Egress: proposal.RemotePorts}

// findRanges corrects the ranges that were inferred for the edges of a service, and prepares the questions about them.
func (s *suggester) findRanges(svc identity.Service, dir policy.Direction) {
	edges := s.edgesOf(svc, dir)
	if len(edges) < minPoolPorts && !slices.ContainsFunc(edges, s.isFromOutside) {
		return
	}

	byPeer := map[Key][]*Edge{}
	var published [][]ports
	if dir == policy.Ingress {
		published = portRuns(s.publishedPorts(svc))
	}
	for _, e := range edges {
		run := slices.IndexFunc(published, func(run []ports) bool { return spanOf(run).contains(portOf(e)) })
		switch {
		case run >= 0 && len(published[run]) > 1 && s.isFromOutside(e):
			s.dynamic[e] = dynamicPort{spanOf(published[run]), publishedRange}
		case run >= 0 || !mayBeDynamic(e) || s.declared[e.Server.Service][portOf(e)]:
		case dir == policy.Egress && e.Server.Kind == identity.Pod: // only the server answers for its ports
		default:
			k := Key{Client: e.Client, Server: e.Server, Protocol: e.Protocol}
			if k.Client.Kind == identity.World { // each visitor may have used a single port
				k.Client = End{}
			}
			byPeer[k] = append(byPeer[k], e)
		}
	}

	asked := map[identity.Protocol][]*Edge{}
	for _, k := range slices.SortedFunc(maps.Keys(byPeer), Key.Compare) {
		if len(byPeer[k]) < minPoolPorts {
			continue
		}
		answer := s.rangeAnswer(svc, dir, k.Protocol)
		if brief := s.briefPorts(byPeer[k]); answer != "" {
			s.applyRange(byPeer[k], answer)
			asked[k.Protocol] = append(asked[k.Protocol], byPeer[k]...)
		} else if s.areScattered(brief) && !s.CannotAsk {
			asked[k.Protocol] = append(asked[k.Protocol], brief...)
		}
	}
	for _, protocol := range slices.Sorted(maps.Keys(asked)) {
		s.ranges[svc] = append(s.ranges[svc], s.rangeQuestion(svc, dir, asked[protocol]))
	}
}

// rangeAnswer returns the answer about a range, or "".
func (s *suggester) rangeAnswer(svc identity.Service, dir policy.Direction, protocol identity.Protocol) string {
	id := proposal.ID(rangeKinds[dir], svc, protocol.String())
	answer := cmp.Or(s.Answers[id], s.recorded[id])
	if _, _, isRange := proposal.Range(answer); !isRange && answer != "observed" {
		return ""
	}
	return answer
}

// applyRange replaces the inferred ranges of the edges to one peer by an answer.
func (s *suggester) applyRange(edges []*Edge, answer string) {
	first, last, _ := proposal.Range(answer)
	span := portRange{edges[0].Protocol, first, last}
	for _, e := range edges {
		if span.contains(portOf(e)) {
			s.dynamic[e] = dynamicPort{span, answeredRange}
		} else if s.dynamic[e].reason == portPerTransfer {
			delete(s.dynamic, e)
		}
	}
}

// briefPorts returns the edges that were used rarely, apart from those whose server still listens on the port, or has an
// answer about that single port.
func (s *suggester) briefPorts(edges []*Edge) []*Edge {
	server := edges[0].Server.Service
	listening, answered := portSetOf(s.Listening[server]), s.answeredPorts(proposal.Published, server)
	return filter(edges, func(e *Edge) bool {
		return e.times() <= maxRareUses && !listening[portOf(e)] && !slices.Contains(answered, portOf(e))
	})
}

// areScattered reports whether edges have enough ports for a pool, and no one range covers them.
func (s *suggester) areScattered(edges []*Edge) bool {
	differs := func(e *Edge) bool {
		return !s.dynamic[edges[0]].contains(portOf(e)) || s.dynamic[e] != s.dynamic[edges[0]]
	}
	return len(byPort(edges, mayBeDynamic)) >= minPoolPorts && slices.ContainsFunc(edges, differs)
}

func (s *suggester) rangeQuestion(svc identity.Service, dir policy.Direction, edges []*Edge) question {
	used := byPort(edges, mayBeDynamic)
	first, last := portOf(used[0][0]), portOf(used[len(used)-1][0])
	around := poolAround(first.protocol, int(first.port), int(last.port), max(len(used), 2))

	verb := map[policy.Direction]string{policy.Ingress: "was called", policy.Egress: "called outside hosts"}[dir]
	q := question{kind: rangeKinds[dir], port: ports{protocol: first.protocol}, dir: dir, edges: edges, required: true}
	q.text = fmt.Sprintf("%s %s on %d changing ports from %s to %s. Which range is in the server's configuration?",
		s.display(svc), verb, len(used), first, last)
	q.choices = []choice{
		{name: fmt.Sprintf("%d-%d", around.first, around.last), effect: "an estimate; you can give any other range"},
		{name: "observed", effect: "only the ports that were seen"},
	}
	if answer := s.rangeAnswer(svc, dir, first.protocol); answer != "" && q.choice(answer) == nil {
		q.choices = append(q.choices, choice{name: answer, effect: "this range"})
	}
	return q
}

func (s *suggester) askRanges(svc identity.Service) []question { return s.ranges[svc] }

// awaitingRange returns the edges to a service whose range is not answered yet.
func (s *suggester) awaitingRange(svc identity.Service) map[*Edge]bool {
	out := map[*Edge]bool{}
	for _, q := range s.ranges[svc] {
		if s.rangeAnswer(svc, q.dir, q.port.protocol) == "" {
			for _, e := range q.edges {
				out[e] = true
			}
		}
	}
	return out
}

// portRuns sorts ports, and groups those that form a range of at least minRangePorts. Each other port is alone.
func portRuns(list []ports) (runs [][]ports) {
	slices.SortFunc(list, ports.compare)
	for list = slices.Compact(list); len(list) > 0; {
		n := 1
		for n < len(list) && list[n] == (ports{list[0].protocol, list[0].port + uint16(n)}) {
			n++
		}
		if n < minRangePorts {
			n = 1
		}
		runs, list = append(runs, list[:n]), list[n:]
	}
	return runs
}

func spanOf(run []ports) portRange {
	return portRange{run[0].protocol, run[0].port, run[len(run)-1].port}
}

func (r portRange) contains(p ports) bool {
	return r != portRange{} && r.protocol == p.protocol && r.first <= p.port && p.port <= r.last
}

func (r portRange) String() string {
	if r.first == r.last {
		return PortName(r.protocol, r.first)
	}
	return fmt.Sprintf("%s-%d", PortName(r.protocol, r.first), r.last)
}
