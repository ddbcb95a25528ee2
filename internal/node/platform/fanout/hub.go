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

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Transport reaches the other members of the cluster.
type Transport interface {
	// Peers returns the other members that are alive and those that are down, even if Kubernetes has removed them.
	Peers() (alive, down []string)
	Ask(ctx context.Context, node, what string, body []byte) ([]byte, error)
}

// Hub has the registered calls and knows the nodes of the cluster.
type Hub struct {
	self       string
	kubernetes *identity.Index // nil without an API server
	transport  Transport       // nil on a single node
	removes    func(node string) bool
	forgotten  func(node string) bool
	published  func(node string) gossip.Version
	handlers   map[string]gossip.Handler
}

// New creates a Hub for a single node. If kubernetes is not nil, the Node objects in it belong to the cluster even if
// they are not members.
func New(self string, kubernetes *identity.Index) *Hub {
	return &Hub{
		self:       self,
		kubernetes: kubernetes,
		removes:    func(string) bool { return false },
		forgotten:  func(string) bool { return false },
		published:  func(string) gossip.Version { return gossip.Version{} },
		handlers:   map[string]gossip.Handler{},
	}
}

// Connect sets the transport. Call it before any call is made.
func (h *Hub) Connect(t Transport) { h.transport = t }

// ConnectKubernetes sets the function that reports whether Kubernetes has deleted a node or is about to and has drained it.
func (h *Hub) ConnectKubernetes(removes func(node string) bool) { h.removes = removes }

// ConnectGossip sets the function that returns the version of the workloads and alerts that a node has published.
func (h *Hub) ConnectGossip(published func(node string) gossip.Version) { h.published = published }

// ConnectForgotten sets the function that reports whether the cluster refuses a node because it was forgotten.
func (h *Hub) ConnectForgotten(forgotten func(node string) bool) { h.forgotten = forgotten }

// Handlers returns the gossip handlers of the registered calls.
func (h *Hub) Handlers() map[string]gossip.Handler { return maps.Clone(h.handlers) }

// Nodes returns the nodes that are present, starting with this one, and those that are missing.
func (h *Hub) Nodes() (alive []string, missing []api.MissingNode) {
	r := h.Roster()
	for _, node := range r.down {
		if r.Of(node) == NodeMissing {
			missing = append(missing, api.MissingNode{Node: node, Reason: "it is down or cut off"})
		}
	}
	return r.alive, append(missing, r.nonMembers()...)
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
func (r *Roster) nonMembers() []api.MissingNode {
	if r.view == nil {
		return nil
	}
	idle := map[string]bool{} // has every non-member; the value is false if it runs a pod with its own network
	for name := range r.view.Nodes {
		if _, isMember := r.members[name]; !isMember && r.Of(name) == NodeMissing {
			idle[name] = true
		}
	}
	if len(idle) == 0 {
		return nil
	}
	for _, w := range r.view.Workloads {
		if idle[w.Node] && !w.HostNetwork && w.IsRunning() {
			idle[w.Node] = false
		}
	}
	var out []api.MissingNode
	for _, name := range slices.Sorted(maps.Keys(idle)) {
		out = append(out, api.MissingNode{Node: name, Idle: idle[name], Forgotten: r.forgotten(name), Reason: r.WhyNoMember(name)})
	}
	return out
}

// WhyNoMember explains why a node of Kubernetes is not a member.
func (r *Roster) WhyNoMember(node string) string {
	if r.forgotten(node) {
		return "it was forgotten, so the cluster refuses its daemon"
	}
	return "it is not a gossip member; its daemon is not running, cannot be reached or has another cluster key"
}
