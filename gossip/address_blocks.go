package gossip

import (
	"fmt"
	"net/netip"
)

// BlocksKey is the key under which a node publishes its pod address ranges in its Endpoints state. Keys that begin with
// "@" are not workloads.
const BlocksKey = "@blocks"

// maxBlocks limits the ranges of one node.
const maxBlocks = 64

// encodeBlocks encodes ranges. It returns nil if there are none.
func encodeBlocks(list []netip.Prefix) ([]byte, error) {
	if len(list) == 0 {
		return nil, nil
	}
	if len(list) > maxBlocks {
		return nil, fmt.Errorf("%d pod ranges of one node, at most %d", len(list), maxBlocks)
	}
	var text []string
	for _, p := range list {
		text = append(text, p.Masked().String())
	}
	return codec.Marshal(text)
}

// DecodeBlocks decodes and validates the value of [BlocksKey].
func DecodeBlocks(value []byte) ([]netip.Prefix, error) {
	var text []string
	if err := codec.Unmarshal(value, &text); err != nil {
		return nil, fmt.Errorf("pod ranges: %w: %w", errMalformed, err)
	}
	if len(text) == 0 || len(text) > maxBlocks {
		return nil, fmt.Errorf("%d pod ranges, want 1 to %d: %w", len(text), maxBlocks, errMalformed)
	}
	var out []netip.Prefix
	for _, t := range text {
		p, err := netip.ParsePrefix(t)
		canonical := p == p.Masked() && !p.Addr().Is4In6() && p.String() == t
		if err != nil || !canonical {
			return nil, fmt.Errorf("pod range %.60q: %w", t, errMalformed)
		}
		out = append(out, p)
	}
	return out, nil
}

// writeBlocks publishes this node's ranges.
func (g *Cluster) writeBlocks() error {
	value, err := encodeBlocks(g.config.Blocks)
	if err != nil {
		return fmt.Errorf("gossip: join: %w", err)
	}
	_, err = g.State.Write(Endpoints, Entry{Key: BlocksKey, Value: value})
	return err
}
