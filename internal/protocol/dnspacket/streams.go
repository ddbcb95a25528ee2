package dnspacket

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Limits on the state for DNS over TCP. Together they allow about 32 MiB for each workload.
const (
	Max         = 256       // open streams
	streamBytes = 2 + 65535 // bytes of one stream: a whole message with its length (RFC 1035, 4.2.2)
	streamAhead = 16        // out-of-order segments of one stream
)

// Streams reassembles the messages of DNS over TCP. The caller need not delay earlier segments, because a client cannot
// use a partial message: only the segment that completes one matters.
//
// Only connections whose SYN was seen are tracked. A connection with a gap that cannot be filled is abandoned, and its
// responses pass unread until it is closed.
type Streams struct {
	open  map[netip.AddrPort]*stream
	clock uint64 // counts the segments, as a clock for eviction
}

type stream struct {
	next  uint32 // sequence number of the next expected byte
	buf   []byte // the incomplete message
	ahead []segment
	used  uint64 // the value of Streams.clock when its last segment arrived
}

type segment struct {
	seq  uint32
	data []byte
}

// Take processes a segment and returns the messages that it completes. They are valid until the next call.
func (t *Streams) Take(p packet.Packet) [][]byte {
	const fin, syn, rst = 0x01, 0x02, 0x04
	k := Client(p)
	t.clock++
	switch {
	case p.Flags&rst != 0:
		delete(t.open, k)
		return nil
	case p.Flags&syn != 0:
		t.begin(k, p.Seq+1)
		return nil
	}
	s := t.open[k]
	if s == nil {
		return nil
	}
	s.used = t.clock
	fits := s.put(p.Seq, p.Payload)
	if !fits {
		delete(t.open, k)
		return nil
	}
	out := s.messages()
	if mayBeEcho(p.Payload) {
		out = slices.DeleteFunc(out, func(m []byte) bool { return !bytes.HasPrefix(m[min(2, len(m)):], bareNameError) })
	}
	if p.Flags&fin != 0 && len(s.ahead) == 0 {
		delete(t.open, k)
	}
	return out
}

// bareNameError has the flags and the first counts of NXDOMAIN without records.
var bareNameError = []byte{0x81, 0x83, 0, 1, 0, 0, 0, 0}

// mayBeEcho reports whether a segment begins like one that the query filter has sent back. The workload has written the
// rest of such a segment, so no answer in it can be trusted.
func mayBeEcho(segment []byte) bool {
	const flagsAt = 4 // after the length and the ID
	return len(segment) > flagsAt && bytes.HasPrefix(segment[flagsAt:], bareNameError)
}

// Follows reports whether the connection of a packet is tracked.
func (t *Streams) Follows(p packet.Packet) bool { return t.open[Client(p)] != nil }

// begin starts to track a stream. At the limit, it evicts the stream that has been idle the longest.
func (t *Streams) begin(k netip.AddrPort, next uint32) {
	if s := t.open[k]; s != nil && s.next == next && len(s.buf) == 0 {
		return // a retransmitted SYN
	}
	if t.open == nil {
		t.open = map[netip.AddrPort]*stream{}
	}
	if len(t.open) >= Max {
		var oldest netip.AddrPort
		for other, s := range t.open {
			if o := t.open[oldest]; o == nil || s.used < o.used {
				oldest = other
			}
		}
		delete(t.open, oldest)
	}
	t.open[k] = &stream{next: next, used: t.clock}
}

// put adds a segment, followed by the buffered segments that are now in order. It returns false if a limit is exceeded.
func (s *stream) put(seq uint32, data []byte) bool {
	if ahead := int32(seq - s.next); ahead > 0 && len(data) > 0 {
		if len(s.ahead) >= streamAhead || int(ahead)+len(data) > streamBytes {
			return false
		}
		s.ahead = append(s.ahead, segment{seq, append([]byte(nil), data...)})
		return true
	}
	fits := s.extend(seq, data)
	for fits { // each segment may fill the gap before another
		i := slices.IndexFunc(s.ahead, func(x segment) bool { return int32(x.seq-s.next) <= 0 })
		if i < 0 {
			return true
		}
		x := s.ahead[i]
		s.ahead = slices.Delete(s.ahead, i, i+1)
		fits = s.extend(x.seq, x.data)
	}
	return false
}

// extend appends the new bytes of a segment that starts at or before the next expected byte. It returns false if the
// buffer would become too large.
func (s *stream) extend(seq uint32, data []byte) bool {
	alreadyReceived := int(s.next - seq)
	if alreadyReceived >= len(data) {
		return true // a retransmission
	}
	data = data[alreadyReceived:]
	if len(s.buf)+len(data) > 2*streamBytes {
		return false
	}
	s.buf = append(s.buf, data...)
	s.next += uint32(len(data))
	return true
}

// messages removes the complete messages from the buffer and returns them.
func (s *stream) messages() (out [][]byte) {
	for len(s.buf) >= 2 {
		n := 2 + int(binary.BigEndian.Uint16(s.buf))
		if len(s.buf) < n {
			break
		}
		out = append(out, s.buf[2:n])
		s.buf = s.buf[n:]
	}
	if len(s.buf) == 0 {
		s.buf = nil // do not reuse the memory of the returned messages
	}
	return out
}
