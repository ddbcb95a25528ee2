package fanout

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
)

const (
	// maxFailureReuse limits the age of a reused failure, which keeps a node that hangs from delaying each request of a command.
	maxFailureReuse = 2 * Deadline
	// maxProblemReuse limits the age of a reused response that reports a problem, because nothing announces its end.
	maxProblemReuse = time.Minute
	// maxOutdatedUse limits the age of a response that [Asking] still uses while a node that has changed is asked again. It
	// exceeds the time between two polls of the webhook, so that a busy node does not count as missing.
	maxOutdatedUse = 15 * time.Second
	pruneEvery     = time.Minute
)

var errNoResponse = errors.New("it has not responded yet")

// Recent has the latest response of each present node to one query, for the requests that accept it; see
// [api.WithReportsSince]. The responses are shared, and must not be modified. The zero value is empty.
type Recent[A any] struct {
	mu     sync.Mutex
	byNode map[string]outcome[A]
	pruned time.Time
}

type outcome[A any] struct {
	asked     time.Time
	published gossip.Version // of the node's workloads and alerts, when it was asked
	value     A
	err       error
}

func (o outcome[A]) expired() bool {
	if o.err != nil {
		return time.Since(o.asked) > maxFailureReuse
	}
	v, canHaveProblems := any(o.value).(interface{ HasProblems() bool })
	return canHaveProblems && v.HasProblems() && time.Since(o.asked) > maxProblemReuse
}

// Get returns the latest response of a node if ctx accepts it and the node has published no change since, or if ctx does not
// ask that node. Otherwise it calls ask.
func (r *Recent[A]) Get(ctx context.Context, h *Hub, node string, ask func() (A, error)) (A, error) {
	published, asks := h.published(node), Asks(ctx, node)
	r.mu.Lock()
	o, found := r.byNode[node]
	if asks && o.published != published && time.Since(o.asked) > maxOutdatedUse {
		delete(r.byNode, node)
	}
	r.mu.Unlock()
	switch {
	case !asks && !found:
		return o.value, errNoResponse
	case !asks, found && !o.expired() && o.published == published && accepts(ctx, node, o.asked):
		return o.value, o.err
	}

	o.asked, o.published = time.Now(), published
	o.value, o.err = ask()
	if !errors.Is(ctx.Err(), context.Canceled) { // that says nothing about the node
		r.put(h, node, o)
	}
	return o.value, o.err
}

func (r *Recent[A]) put(h *Hub, node string, o outcome[A]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = map[string]outcome[A]{}
	}
	if time.Since(r.pruned) > pruneEvery {
		roster := h.Roster()
		maps.DeleteFunc(r.byNode, func(node string, _ outcome[A]) bool { return roster.members[node] != NodePresent })
		r.pruned = time.Now()
	}
	if !o.asked.Before(r.byNode[node].asked) {
		r.byNode[node] = o
	}
}

// Reusing makes a call keep the responses of other nodes in a [Recent], and returns it.
func Reusing[A any](c *Call[struct{}, A]) *Call[struct{}, A] {
	var recent Recent[A]
	ask := c.Ask
	c.Ask = func(ctx context.Context, node string, q struct{}) (A, error) {
		if node == c.hub.self {
			return ask(ctx, node, q)
		}
		return recent.Get(ctx, c.hub, node, func() (A, error) { return ask(ctx, node, q) })
	}
	return c
}

type freshKey struct{}

// WithFresh returns a context that reuses no response of some nodes.
func WithFresh(ctx context.Context, nodes map[string]bool) context.Context {
	return context.WithValue(ctx, freshKey{}, nodes)
}

func accepts(ctx context.Context, node string, asked time.Time) bool {
	since, reuses := api.ReportsSince(ctx)
	fresh, _ := ctx.Value(freshKey{}).(map[string]bool)
	return reuses && !fresh[node] && !asked.Before(since)
}

type asksKey struct{}

// Asking returns a context that asks only the selected nodes for a response that can be reused. For any other node it uses the
// latest response, whatever its age, unless the node has changed and is being asked again.
func Asking(ctx context.Context, selected func(node string) bool) context.Context {
	return context.WithValue(ctx, asksKey{}, selected)
}

// Asks reports whether a context selects a node; see [Asking].
func Asks(ctx context.Context, node string) bool {
	selected, limited := ctx.Value(asksKey{}).(func(string) bool)
	return !limited || selected(node)
}
