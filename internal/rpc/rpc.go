// Package rpc implements typed calls between nodes. It encodes requests and responses, runs calls concurrently and
// explains why a node did not answer. Package gossip provides the transport, and package fanout selects the nodes.
package rpc

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
)

const (
	// MaxResponse limits the bytes of one node's response, which must fit into a gossip message.
	MaxResponse = 15 << 20
	// Parallel limits the concurrent calls of [Each].
	Parallel = 64
)

// Errors of a transport.
var (
	ErrUnreachable   = errors.New("not reachable")
	ErrUnknownMethod = errors.New("no such question") // the text is part of the protocol
)

// Method is a function that every node serves. Q and A may only gain fields, because nodes of different versions call
// each other.
type Method[Q, A any] struct {
	Name  string // on the wire
	Codec Codec
	Self  string // the name of this node
	Serve func(ctx context.Context, from string, q Q) (A, error)
	// Send passes a request to the Handle of another node, and returns the response.
	Send func(ctx context.Context, node, name string, body []byte) ([]byte, error)
}

// Handle serves an encoded request of another node.
func (m Method[Q, A]) Handle(ctx context.Context, from string, body []byte) ([]byte, error) {
	var q Q
	if err := m.Codec.decode(body, &q); err != nil {
		return nil, fmt.Errorf("malformed request: %w", err)
	}
	a, err := m.Serve(ctx, from, q)
	if err != nil {
		return nil, err
	}
	body, err = m.Codec.encode(a)
	if len(body) > MaxResponse {
		return nil, fmt.Errorf("the response has %d bytes, limit %d; run the command on that node with --node", len(body), MaxResponse)
	}
	return body, err
}

// Call calls one node and waits until ctx ends. If another node returns no valid response, the error is a [*Missing].
func (m Method[Q, A]) Call(ctx context.Context, node string, q Q) (a A, err error) {
	if node == m.Self {
		return m.Serve(ctx, node, q)
	}
	body, err := m.Codec.encode(q)
	if err == nil {
		body, err = m.Send(ctx, node, m.Name, body)
	}
	if err == nil {
		err = m.Codec.decode(body, &a)
	}
	if err != nil {
		var zero A
		return zero, &Missing{node, reason(err), err}
	}
	return a, nil
}

// Missing is the error of a node that did not answer.
type Missing struct {
	Node   string
	Reason string // for operators
	Cause  error
}

func (e *Missing) Error() string { return "node " + e.Node + " did not answer: " + e.Reason }

// AsMissing describes any error of a call to a node.
func AsMissing(node string, err error) *Missing {
	if missing, ok := errors.AsType[*Missing](err); ok {
		return missing
	}
	return &Missing{node, err.Error(), err}
}

// ReasonLate is the reason of a node that did not respond before the deadline.
const ReasonLate = "it did not respond in time"

func reason(err error) string {
	switch {
	case errors.Is(err, ErrUnknownMethod):
		return "it runs an older version; upgrade it, or run the command there"
	case errors.Is(err, context.DeadlineExceeded):
		return ReasonLate
	case errors.Is(err, ErrUnreachable):
		return "it cannot be reached"
	}
	return err.Error()
}

// Each calls do for every item, [Parallel] at a time, and waits for all of them.
func Each[T any](items []T, do func(i int, item T)) {
	var group errgroup.Group
	group.SetLimit(Parallel)
	for i, item := range items {
		group.Go(func() error { do(i, item); return nil })
	}
	_ = group.Wait() // do returns no error
}
