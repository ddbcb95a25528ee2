package gossip

import (
	"context"

	"github.com/fxamacker/cbor/v2"
)

// mailbox queues the messages about edges apart from the others. Edges are most of the traffic, and must neither delay nor
// displace endpoints, policies or quarantines.
type mailbox[T any] struct{ main, edges chan T }

func newMailbox[T any](size int) mailbox[T] {
	return mailbox[T]{main: make(chan T, size), edges: make(chan T, size)}
}

// of returns the queue for a message.
func (b mailbox[T]) of(message []byte) chan<- T {
	if isAboutEdges(message) {
		return b.edges
	}
	return b.main
}

// next waits for an item, and prefers the main queue. It returns false when ctx ends.
func (b mailbox[T]) next(ctx context.Context) (item T, ok bool) {
	select {
	case item = <-b.main:
	default:
		select {
		case item = <-b.main:
		case item = <-b.edges:
		case <-ctx.Done():
		}
	}
	return item, ctx.Err() == nil
}

// isAboutEdges reports whether a message concerns only the edges of one node. It reads just the first bytes, where such a
// message has the owner and the kind, and the last one.
func isAboutEdges(m []byte) bool {
	const arrayOfOne, null = 0x81, 0xf6 // in CBOR
	if len(m) < 4 {
		return false
	}
	switch m[0] {
	case msgDelta, msgContents:
		m = m[3:] // after the type, and the CBOR headers of the message and of its first field
	case msgAnnounce, msgWant:
		if m[2] != arrayOfOne || m[len(m)-1] != null { // it has further node states, or keys
			return false
		}
		m = m[4:]
	default:
		return false
	}
	var owner string
	rest, err := cbor.UnmarshalFirst(m, &owner)
	return err == nil && len(rest) > 0 && Kind(rest[0]) == Edges
}
