package dnspacket

import (
	"encoding/binary"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Bounds of what is kept of DNS over TCP, some 32 MiB a workload when all is used at once.
const (
	Max         = 256       // streams
	streamBytes = 2 + 65535 // of one: a whole message with its length (RFC 1035, 4.2.2)
	streamAhead = 16        // segments of one that came before their turn
)

// Streams puts the messages of DNS over TCP together. Segments are not held up: a program can make
// nothing of half a message. The segment that completes one is what Take answers for.
//
// A connection is read from its first segment on. What was open before is not, and neither is one that
// left a hole: its answers pass unread until it is closed.
type Streams struct {
	open map[netip.AddrPort]*stream
	turn uint64
}

type stream struct {
	next  uint32 // sequence number of the byte to come
	buf   []byte // of the message under way
	ahead []segment
	used  uint64
}

type segment struct {
	seq  uint32
	data []byte
}

// Take gives the messages that a segment completes. They are valid until the next call.
func (t *Streams) Take(p packet.Packet) [][]byte {
	const fin, syn, rst = 0x01, 0x02, 0x04
	k := Client(p)
	t.turn++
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
	s.used = t.turn
	if !s.put(p.Seq, p.Payload) {
		delete(t.open, k)
		return nil
	}
	out := s.messages()
	if p.Flags&fin != 0 && len(s.ahead) == 0 {
		delete(t.open, k)
	}
	return out
}

// Follows says whether the stream of a packet is being read.
func (t *Streams) Follows(p packet.Packet) bool { return t.open[Client(p)] != nil }

// begin makes room for a stream, that of the one which was silent longest where there is none.
func (t *Streams) begin(k netip.AddrPort, next uint32) {
	if s := t.open[k]; s != nil && s.next == next && len(s.buf) == 0 {
		return // the first segment again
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
	t.open[k] = &stream{next: next, used: t.turn}
}

// put takes a segment in, and those that waited for it. It is false where they cannot be kept.
func (s *stream) put(seq uint32, data []byte) bool {
	if ahead := int32(seq - s.next); ahead > 0 && len(data) > 0 {
		if len(s.ahead) >= streamAhead || int(ahead)+len(data) > streamBytes {
			return false
		}
		s.ahead = append(s.ahead, segment{seq, append([]byte(nil), data...)})
		return true
	}
	if !s.extend(seq, data) {
		return false
	}
	for i := 0; i < len(s.ahead); {
		if x := s.ahead[i]; int32(x.seq-s.next) <= 0 {
			s.ahead = append(s.ahead[:i], s.ahead[i+1:]...)
			if !s.extend(x.seq, x.data) {
				return false
			}
			i = 0 // others may have waited for this one
		} else {
			i++
		}
	}
	return true
}

// extend appends what is new of a segment that begins at or before the byte to come.
func (s *stream) extend(seq uint32, data []byte) bool {
	old := int(s.next - seq)
	if old >= len(data) {
		return true // sent again
	}
	data = data[old:]
	if len(s.buf)+len(data) > 2*streamBytes {
		return false
	}
	s.buf = append(s.buf, data...)
	s.next += uint32(len(data))
	return true
}

// messages takes the whole ones out.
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
		s.buf = nil // what was handed out keeps its own
	}
	return out
}
