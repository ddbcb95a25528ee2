// Package fanout calls a function on the nodes of the cluster and reports which nodes did not answer. A component
// registers a [Call] with the [Hub]; package cluster provides the transport.
//
// Queries go to the nodes because flows, counters and audit logs change too often to gossip. The caller selects nodes
// with a request header, so routes keep their types and older daemons ignore it.
package fanout

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// Deadline limits the time until all nodes have responded.
const Deadline = 8 * time.Second

// Transport reaches the other members of the cluster.
type Transport interface {
	// Peers returns the other members that are alive and those that are down.
	Peers() (alive, down []string)
	Ask(ctx context.Context, node, what string, body []byte) ([]byte, error)
}

// Hub has the registered calls and knows the nodes of the cluster.
type Hub struct {
	self       string
	kubernetes *identity.Index // nil without an API server
	transport  Transport       // nil on a single node
	handlers   map[string]gossip.Handler
}

// New creates a Hub for a single node. If kubernetes is not nil, the Node objects in it belong to the cluster even if
// they are not members.
func New(self string, kubernetes *identity.Index) *Hub {
	return &Hub{self: self, kubernetes: kubernetes, handlers: map[string]gossip.Handler{}}
}

// Connect sets the transport. Call it before any call is made.
func (h *Hub) Connect(t Transport) { h.transport = t }

// Handlers returns the gossip handlers of the registered calls.
func (h *Hub) Handlers() map[string]gossip.Handler { return maps.Clone(h.handlers) }

// Nodes returns the nodes that can be asked, starting with this one, and those that cannot.
func (h *Hub) Nodes() (alive []string, missing []api.MissingNode) {
	alive = []string{h.self}
	var down []string
	if h.transport != nil {
		var others []string
		others, down = h.transport.Peers()
		alive = append(alive, others...)
	}
	for _, node := range down {
		missing = append(missing, api.MissingNode{Node: node, Reason: "it is down or cut off"})
	}
	return alive, append(missing, h.nonMembers(slices.Concat(alive, down))...)
}

// ReportMissing reports the nodes that cannot be asked to the scope of an API call.
func (h *Hub) ReportMissing(ctx context.Context) {
	alive, missing := h.Nodes()
	h.Scope(ctx).Report(api.Coverage{Answered: len(alive), Missing: missing})
}

// Alone reports whether this is the only node.
func (h *Hub) Alone() bool {
	alive, missing := h.Nodes()
	return len(alive)+len(missing) == 1
}

// nonMembers returns the nodes of Kubernetes that should run a daemon but are not members.
func (h *Hub) nonMembers(members []string) []api.MissingNode {
	if h.kubernetes == nil {
		return nil
	}
	view := h.kubernetes.View()
	idle := map[string]bool{} // has every non-member; the value is false if it runs a pod with its own network
	for name := range view.Nodes {
		idle[name] = true
	}
	for _, name := range members {
		delete(idle, name)
	}
	if len(idle) == 0 {
		return nil
	}
	for name := range state.NodesWithoutDaemon(view) {
		delete(idle, name)
	}
	for _, w := range view.Workloads {
		if idle[w.Node] && !w.HostNetwork && w.IsRunning() {
			idle[w.Node] = false
		}
	}
	var out []api.MissingNode
	for _, name := range slices.Sorted(maps.Keys(idle)) {
		out = append(out, api.MissingNode{
			Node:   name,
			Idle:   idle[name],
			Reason: "it is not a gossip member; its daemon is not running, cannot be reached or has another cluster key",
		})
	}
	return out
}

// Each calls do for every node, with limited concurrency and a context that ends after [Deadline].
func Each(ctx context.Context, nodes []string, do func(ctx context.Context, node string)) {
	ctx, cancel := context.WithTimeout(ctx, Deadline)
	defer cancel()
	rpc.Each(nodes, func(_ int, node string) { do(ctx, node) })
}
