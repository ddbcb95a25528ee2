package tcptest

import (
	"encoding/binary"
	"io"
	"sync/atomic"
)

// sequence orders all messages and marks of the process.
var sequence atomic.Uint64

// Mark is a position in the order in which messages are sent. It lets a test assert that nothing sent after an
// event arrives, no matter how late the receiver reads earlier messages.
type Mark uint64

// Now returns a mark after all messages created so far.
func Now() Mark { return Mark(sequence.Add(1)) }

// Message returns a payload that carries its position. It can be sent over TCP or UDP.
func Message() []byte { return binary.BigEndian.AppendUint64(nil, uint64(Now())) }

// Inbox records the messages that arrive on one connection. The zero value is ready to use.
type Inbox struct {
	count  atomic.Int64
	latest atomic.Uint64
}

// Receive reads one [Message] from r. Only one goroutine may call it.
func (in *Inbox) Receive(r io.Reader) error {
	var buf [8]byte
	if _, err := io.ReadFull(r, buf[:]); err != nil {
		return err
	}
	in.latest.Store(max(in.latest.Load(), binary.BigEndian.Uint64(buf[:])))
	in.count.Add(1)
	return nil
}

// Count returns the number of messages received.
func (in *Inbox) Count() int64 { return in.count.Load() }

// SentAfter reports whether a message that was sent after m has arrived.
func (in *Inbox) SentAfter(m Mark) bool { return in.latest.Load() > uint64(m) }
