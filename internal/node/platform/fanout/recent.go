package fanout

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	// maxReuse limits the age of a reused response, and maxFailureReuse that of a failure. The latter keeps a node that
	// hangs from delaying each request of a command.
	maxReuse        = time.Minute
	maxFailureReuse = 2 * Deadline
	// reusePerBatch is how long a repeated query reuses responses, for each batch of nodes after the first.
	reusePerBatch = 4 * time.Second
)

// Recent has the latest response of each node to one query, for the requests that accept it; see [api.WithReportsSince].
// The responses are shared, and must not be modified. The zero value is empty.
type Recent[A any] struct {
	mu     sync.Mutex
	byNode map[string]outcome[A]
	pruned time.Time
}

type outcome[A any] struct {
	asked time.Time
	value A
	err   error
}

func (o outcome[A]) expired() bool {
	if o.err != nil {
		return time.Since(o.asked) > maxFailureReuse
	}
	return time.Since(o.asked) > maxReuse
}

// Get returns the latest response of a node if ctx accepts it, and otherwise calls ask.
func (r *Recent[A]) Get(ctx context.Context, node string, ask func() (A, error)) (A, error) {
	r.mu.Lock()
	o := r.byNode[node]
	r.mu.Unlock()
	if !o.expired() && accepts(ctx, node, o.asked) {
		return o.value, o.err
	}

	o.asked = time.Now()
	o.value, o.err = ask()
	if !errors.Is(ctx.Err(), context.Canceled) { // that says nothing about the node
		r.put(node, o)
	}
	return o.value, o.err
}

func (r *Recent[A]) put(node string, o outcome[A]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = map[string]outcome[A]{}
	}
	if time.Since(r.pruned) > maxReuse { // so the map has only recent members
		maps.DeleteFunc(r.byNode, func(_ string, o outcome[A]) bool { return o.expired() })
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
		return recent.Get(ctx, node, func() (A, error) { return ask(ctx, node, q) })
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

// Repeated returns the context for a query that a program repeats by itself, unless the caller has chosen what to reuse. The
// larger the cluster, the longer it reuses responses.
func (h *Hub) Repeated(ctx context.Context) context.Context {
	batches := laterBatches(len(h.Roster().alive))
	if _, chosen := api.ReportsSince(ctx); chosen || batches == 0 {
		return ctx
	}
	return api.WithReportsSince(ctx, time.Now().Add(-time.Duration(batches)*reusePerBatch))
}
