package fanout

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
)

// Call is an [rpc.Method] that can be called on the nodes of the cluster.
type Call[Q, A any] struct {
	hub *Hub
	// Ask calls a node that the caller knows to be a member, for as long as ctx allows.
	Ask func(ctx context.Context, node string, q Q) (A, error)
}

// response carries an error with its API code.
type response[A any] struct {
	Value A
	Error *api.Error `json:",omitempty"`
}

// Register makes local available to other nodes. Call it before the node joins its cluster.
func Register[Q, A any](h *Hub, name string, local func(context.Context, Q) (A, error)) *Call[Q, A] {
	remote := RegisterPlain(h, "call/"+name, rpc.JSON, func(ctx context.Context, _ string, q Q) (r response[A], err error) {
		ctx, cancel := context.WithTimeout(ctx, Deadline)
		defer cancel()
		r.Value, err = local(ctx, q)
		if apiErr, ok := errors.AsType[*api.Error](err); ok {
			r.Error = apiErr
		} else if err != nil {
			r.Error = api.Errorf(api.Internal, "%v", err)
		}
		return r, nil
	})
	ask := func(ctx context.Context, node string, q Q) (A, error) {
		if node == h.self {
			return local(ctx, q)
		}
		r, err := remote.Ask(ctx, node, q)
		if r.Error != nil {
			var zero A
			return zero, r.Error
		}
		return r.Value, err
	}
	return &Call[Q, A]{hub: h, Ask: ask}
}

// RegisterPlain is like Register, for the calls of the replication protocol. Unlike Register, it uses name and codec
// on the wire as given, passes the calling node to local, sets no deadline, and transmits errors as plain text.
func RegisterPlain[Q, A any](h *Hub, name string, codec rpc.Codec,
	local func(ctx context.Context, from string, q Q) (A, error)) *Call[Q, A] {
	m := rpc.Method[Q, A]{Name: name, Codec: codec, Self: h.self, Serve: local}
	m.Send = func(ctx context.Context, node, name string, body []byte) ([]byte, error) {
		return h.transport.Ask(ctx, node, name, body) // Connect sets the transport later
	}
	h.handlers[name] = m.Handle
	return &Call[Q, A]{hub: h, Ask: m.Call}
}

// Missing describes the error of a call to a node.
func Missing(node string, err error) api.MissingNode {
	return api.MissingNode{Node: node, Reason: rpc.AsMissing(node, err).Reason}
}

// On calls one node. An error that the node returns keeps its API code.
func (c *Call[Q, A]) On(ctx context.Context, node string, q Q) (a A, err error) {
	if node != c.hub.self {
		if err := c.hub.checkAlive(node); err != nil {
			return a, err
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, Deadline)
		defer cancel()
	}
	return c.Ask(ctx, node, q)
}

// checkAlive returns an error if a node is unreachable or not in the cluster.
func (h *Hub) checkAlive(node string) error {
	known, missing := h.Nodes()
	if slices.Contains(known, node) {
		return nil
	}
	for _, m := range missing {
		if m.Node == node {
			return &rpc.Missing{Node: node, Reason: m.Reason}
		}
		known = append(known, m.Node)
	}
	if near := nearest.Name(node, known); near != "" {
		return api.Errorf(api.NotFound, "node %q: not in the cluster; did you mean %q?", node, near)
	}
	return api.Errorf(api.NotFound, "node %q: not in the cluster; list the nodes with: bulkhead status", node)
}

// Gather calls one node or [api.AllNodes] and passes each response to merge, one at a time. The failure of a named
// node is an error; with all nodes, failures are listed in the coverage.
func (c *Call[Q, A]) Gather(ctx context.Context, nodes string, q Q, merge func(node string, a A)) (api.Coverage, error) {
	return c.GatherEach(ctx, nodes, func(string) Q { return q }, merge)
}

// GatherEach is like Gather, with a request for each node. Calls of request and merge do not overlap.
func (c *Call[Q, A]) GatherEach(ctx context.Context, nodes string, request func(node string) Q,
	merge func(node string, a A)) (api.Coverage, error) {
	alive, missing := c.hub.Nodes()
	if nodes == api.AllNodes && len(alive)+len(missing) == 1 { // the failure of the only node is an error
		nodes = c.hub.self
	}
	if nodes != api.AllNodes {
		a, err := c.On(ctx, nodes, request(nodes))
		if err != nil {
			return api.Coverage{}, err
		}
		merge(nodes, a)
		return api.Coverage{Answered: 1}, nil
	}
	return c.gather(ctx, alive, missing, request, merge), nil
}

// GatherSome is like Gather for all nodes, but it skips those that are not selected.
func (c *Call[Q, A]) GatherSome(ctx context.Context, selected func(node string) bool, q Q, merge func(node string, a A)) api.Coverage {
	alive, missing := c.hub.Nodes()
	alive = slices.DeleteFunc(alive, func(node string) bool { return !selected(node) })
	missing = slices.DeleteFunc(missing, func(m api.MissingNode) bool { return !selected(m.Node) })
	return c.gather(ctx, alive, missing, func(string) Q { return q }, merge)
}

func (c *Call[Q, A]) gather(ctx context.Context, alive []string, missing []api.MissingNode,
	request func(node string) Q, merge func(node string, a A)) api.Coverage {
	var mu sync.Mutex
	out := api.Coverage{Missing: missing}
	Each(ctx, alive, func(ctx context.Context, node string) {
		mu.Lock()
		q := request(node)
		mu.Unlock()
		a, err := c.Ask(ctx, node, q)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			out.Missing = append(out.Missing, Missing(node, err))
			return
		}
		out.Answered++
		merge(node, a)
	})
	out.SortMissing()
	return out
}

// Scoped is like Gather for the nodes that the API request in ctx selects, or for this node if it selects none. It
// reports to that request which nodes answered.
func (c *Call[Q, A]) Scoped(ctx context.Context, q Q, merge func(node string, a A)) error {
	scope := c.hub.Scope(ctx)
	coverage, err := c.Gather(ctx, scope.Node, q, merge)
	if err == nil {
		scope.Report(coverage)
	}
	return err
}

// Scope returns the scope of an API call, which is this node if the caller selected none.
func (h *Hub) Scope(ctx context.Context) api.Scope {
	if scope, ok := api.ScopeOf(ctx); ok {
		return scope
	}
	return api.Scope{Node: h.self, Report: func(api.Coverage) {}}
}
