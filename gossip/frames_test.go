package gossip

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// Message types of the memberlist protocol.
const (
	framePushPull = 6
	frameUser     = 8
	frameCompress = 9
	frameLabel    = 244
)

// header builds the start of a memberlist stream: a message type, followed by a msgpack map with one numeric field.
func header(kind byte, field string, n int64) []byte {
	b := append([]byte{kind, 0x81, 0xa0 | byte(len(field))}, field...)
	return binary.BigEndian.AppendUint64(append(b, 0xd3), uint64(n))
}

// A header with an excessive or negative length ends only that connection, and the node keeps accepting members.
// Without encryption, any host that reaches the port can send such a header.
func TestHeaderClaims(t *testing.T) {
	a := startNode(t, "a", "shop", nil)
	for _, c := range []struct {
		name  string
		frame []byte
	}{
		{"2^62 nodes", header(framePushPull, "Nodes", 1<<62)},
		{"2^40 nodes", header(framePushPull, "Nodes", 1<<40)},
		{"-1 nodes", header(framePushPull, "Nodes", -1)},
		{"state of 2^62 bytes", header(framePushPull, "UserStateLen", 1<<62)},
		{"state of -1 bytes", header(framePushPull, "UserStateLen", -1)},
		{"message of 2^62 bytes", header(frameUser, "UserMsgLen", 1<<62)},
		{"message of -1 bytes", header(frameUser, "UserMsgLen", -1)},
		{"compressed, without content", []byte{frameCompress, 0x80}},
		{"no message", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			conn, err := net.Dial("tcp", a.address())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			frame := append([]byte{frameLabel, byte(len("shop"))}, "shop"...)
			if _, err := conn.Write(append(frame, c.frame...)); err != nil {
				t.Fatal(err)
			}
			_ = conn.(*net.TCPConn).CloseWrite()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			if _, err := io.Copy(io.Discard, conn); err != nil {
				t.Errorf("the connection is not ended: %v", err)
			}
		})
	}
	b := startNode(t, "b", "shop", nil, a.address())
	wait.Until(t, "another node joins", func() (any, bool) {
		return []any{a.Members(), b.Members()}, len(a.Members()) == 2 && len(b.Members()) == 2
	})
}
