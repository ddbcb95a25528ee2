package gossip

import (
	"fmt"
	"sync"
	"time"
)

// Timestamp orders writes to replicated keys: a hybrid logical clock (Kulkarni et al., "Logical Physical Clocks",
// 2014). The upper 48 bits are milliseconds since 1970, the lower 16 count writes within one. If a node has seen an
// earlier write to a key, its own write gets a later timestamp, regardless of the clocks of both nodes.
type Timestamp uint64

// counterBits is the width of the logical part of a timestamp.
const counterBits = 16

// Time returns the physical part of the timestamp.
func (t Timestamp) Time() time.Time { return time.UnixMilli(int64(t >> counterBits)) }

func (t Timestamp) String() string {
	return fmt.Sprintf("%s+%d", t.Time().UTC().Format(time.RFC3339), t&0xffff)
}

func timestampAt(t time.Time) Timestamp { return Timestamp(max(t.UnixMilli(), 0)) << counterBits }

// maxAhead is how far a timestamp may be ahead of this node's clock. Clocks can be hours off in practice, but a
// timestamp that is a year ahead is an attempt to override all future writes.
const maxAhead = 30 * 24 * time.Hour

// maxSkew is how far a received timestamp may be ahead of this node's clock and still advance that clock. A timestamp
// beyond it affects only its own key.
const maxSkew = 2 * time.Second

// clock issues timestamps. They follow the wall clock, so that a node with a wrong clock affects only the keys that
// it wrote.
type clock struct {
	now  func() time.Time
	mu   sync.Mutex
	last Timestamp
}

// next returns a timestamp that is later than the given one, and later than any received from a node with a correct
// clock.
func (c *clock) next(after Timestamp) Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	if c.last.Time().Sub(now) > maxSkew { // this node's clock was set back
		c.last = 0
	}
	c.last = max(c.last+1, timestampAt(now))
	switch {
	case after < c.last:
		return c.last
	case after.Time().Sub(now) < time.Minute:
		return after + 1
	}
	// The given timestamp comes from a clock that is far ahead, and the result must still be later. If each write only
	// incremented it, a conflict between two nodes would be won by the node that wrote more often, not by the node that
	// wrote last. The result therefore keeps the high bits of the given timestamp, and has the current time in milliseconds
	// in its low 32 bits. Changing those bits moves a timestamp by at most about a minute.
	const lowBits = 1<<32 - 1
	t := (after &^ lowBits) | (Timestamp(now.UnixMilli()) & lowBits)
	if t+(1<<counterBits) <= after { // the low bits have wrapped around, so carry into the high bits
		t += lowBits + 1
	}
	return max(t, after+1)
}

// checkPlausible returns an error if a timestamp is too far in the future to be explained by clock skew.
func (c *clock) checkPlausible(t Timestamp) error {
	if ahead := t.Time().Sub(c.now()); ahead > maxAhead {
		return fmt.Errorf("timestamp %s is %s ahead of this node's clock; set the clocks", t, ahead.Round(time.Hour))
	}
	return nil
}

// observe advances the clock past a received timestamp, unless the sender's clock is wrong.
func (c *clock) observe(t Timestamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.Time().Sub(c.now()) <= maxSkew {
		c.last = max(c.last, t)
	}
}
