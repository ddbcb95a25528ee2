package fanout

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

const (
	// Deadline limits the time that one node takes to respond.
	Deadline = 8 * time.Second
	// waitPerBatch is added to the time for all nodes, for each batch of [rpc.Parallel] after the first.
	waitPerBatch = 500 * time.Millisecond
)

func laterBatches(nodes int) int { return max(nodes-1, 0) / rpc.Parallel }

type waitKey struct{}

// WithWait returns a context in which each node has another time than [Deadline] to respond.
func WithWait(ctx context.Context, wait time.Duration) context.Context {
	return context.WithValue(ctx, waitKey{}, wait)
}

// Each calls do for every node, with limited concurrency. The time of a node begins with its own call, and that for all
// grows with their number, so a healthy node is not late because it had to wait for its turn.
func Each[Node any](ctx context.Context, nodes []Node, do func(ctx context.Context, node Node)) {
	wait, chosen := ctx.Value(waitKey{}).(time.Duration)
	if !chosen {
		wait = Deadline
	}
	ctx, cancel := context.WithTimeout(ctx, wait+time.Duration(laterBatches(len(nodes)))*waitPerBatch)
	defer cancel()
	rpc.Each(nodes, func(_ int, node Node) {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		do(ctx, node)
	})
}
