package exposure

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// nodeLimit describes the implicit permission of a node.
func nodeLimit(words directory.Words) string {
	return words.Choose("every process and host-network container of a node can reach all ports of the workloads on that node",
		"every process and host-network container of a host can reach all ports of the containers on that host")
}

func isOpenToNode(view *identity.View, set *policy.Set, w *identity.Workload) bool {
	return !view.NoNode && set.ClosesNode(w) == nil
}

// opensToNode reports whether the node may call every port of some workload of a service.
func (s *survey) opensToNode(service identity.Service) bool {
	return slices.ContainsFunc(s.universe.Of(service), func(p *effect.Party) bool { return isOpenToNode(s.State.View, s.set, p.Workload) })
}

// nodeLimits describes the implicit permission of the node, unless all selected services have closed it.
func (s *survey) nodeLimits() []string {
	var closed []string
	for service := range s.selected {
		if !s.opensToNode(service) {
			closed = append(closed, s.universe.Words.InSentence(service))
		}
	}
	if s.State.View.NoNode || (len(closed) > 0 && len(closed) == len(s.selected)) {
		return nil
	}

	names := s.Services.Words().Names(s.onHost(func(*identity.Workload) bool { return true }))
	text := strings.TrimSuffix(nodeLimit(s.universe.Words)+": "+count.List(names, 5), ": ")
	if len(closed) > 0 {
		text += "; that does not apply to " + count.List(ordered.Union(closed), 5)
	}
	return []string{text}
}

// nodeClientsOf returns the services in the network of the nodes on which a service runs.
func (s *survey) nodeClientsOf(service identity.Service) []string {
	view, nodes := s.State.View, map[string]bool{}
	for _, w := range view.In(service.Namespace) {
		if w.Service == service && w.IsRunning() {
			nodes[view.NodeNameOf(w)] = true
		}
	}
	return s.onHost(func(w *identity.Workload) bool { return nodes[view.NodeNameOf(w)] })
}

// onHost returns the sorted services of the matching workloads on the host network.
func (s *survey) onHost(match func(*identity.Workload) bool) (names []string) {
	for _, w := range s.hostNetwork {
		if match(w) {
			names = append(names, w.Service.String())
		}
	}
	return ordered.Union(names)
}

// PlacementNotes says if a client on the host network would get another verdict in another placement than that of a
// connection. Only the node of the server has its built-in permission, and only that one is the peer "node".
func PlacementNotes(s *state.State, c policy.Connection) []string {
	client, server := c.Client.Workload, c.Server.Workload
	if client == nil || !client.HostNetwork || !isPod(c.Server) || len(s.View.AddrsByNode()) < 2 {
		return nil
	}
	view, words := s.View, directory.WordsOf(s.View)
	together := view.NodeNameOf(client) == view.NodeNameOf(server)

	other := c
	other.Client = identity.Peer{Kind: identity.Node, InContainer: true}
	here, there := "another "+words.Node(), "the server's own "+words.Node()
	if together {
		here, there = there, here
		for _, name := range slices.Sorted(maps.Keys(view.AddrsByNode())) {
			if addrs := view.AddrsByNode()[name]; name != view.NodeNameOf(server) && len(addrs) > 0 {
				other.Client = view.Peer(addrs[0])
				break
			}
		}
	}
	if verdict := s.Outcome(other); verdict != s.Outcome(c) {
		return []string{fmt.Sprintf("this is about a client on %s; from %s, the verdict is %s", here, there, verdict)}
	}
	return nil
}
