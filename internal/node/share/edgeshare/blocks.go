package edgeshare

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// blocks assigns the rows of a node to entries. A row keeps its block, so that a change rewrites only that one.
type blocks struct {
	numbers map[string]int // by edge ID
	ids     [maxBlocks][]string
	changed [maxBlocks]bool
}

// put adds or changes a row. There is room for maxSharedEdges.
func (b *blocks) put(id string) {
	if number, exists := b.numbers[id]; exists {
		b.changed[number] = true
		return
	}
	b.putAt(slices.IndexFunc(b.ids[:], func(ids []string) bool { return len(ids) < blockRows }), id)
}

func (b *blocks) putAt(number int, id string) {
	b.remove(id)
	b.numbers[id] = number
	b.ids[number] = append(b.ids[number], id)
	b.changed[number] = true
}

func (b *blocks) remove(id string) {
	if number, exists := b.numbers[id]; exists {
		delete(b.numbers, id)
		b.ids[number] = slices.DeleteFunc(b.ids[number], func(other string) bool { return other == id })
		b.changed[number] = true
	}
}

// take returns the entries of the blocks that have changed.
func (b *blocks) take(edgeOf func(id string) *flow.Edge) (out []gossip.Entry) {
	for number, changed := range b.changed {
		if !changed {
			continue
		}
		var edges []*flow.Edge
		for _, id := range b.ids[number] {
			edges = append(edges, edgeOf(id))
		}
		out = append(out, gossip.Entry{Key: blockKey(number), Value: encodeBlock(edges)})
	}
	clear(b.changed[:])
	return out
}
