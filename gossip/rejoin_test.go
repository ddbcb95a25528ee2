package gossip

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

func TestSilentSeedsDelayNoOther(t *testing.T) {
	keys := [][]byte{secret(1)}
	seeds := []string{startNode(t, "n0", "shop", keys).address()}

	var called, givenUp atomic.Int32
	const silent = 3
	var listeners []net.Listener
	for range silent {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners, seeds = append(listeners, l), append(seeds, l.Addr().String())
		go func() { // until the listener is closed, or the node gives up
			conn, err := l.Accept()
			if err != nil {
				return
			}
			called.Add(1)
			defer conn.Close()
			defer context.AfterFunc(t.Context(), func() { _ = conn.Close() })()
			_, _ = io.Copy(io.Discard, conn)
			givenUp.Add(1)
		}()
	}

	n := startNode(t, "n1", "shop", keys, seeds...)
	defer func() {
		for _, l := range listeners {
			_ = l.Close()
		}
	}()
	wait.Until(t, "an attempt at each seed", func() (any, bool) { return n.Members(), len(n.Members()) == 2 && called.Load() == silent })
	if n := givenUp.Load(); n > 0 {
		t.Errorf("the node waited for %d silent seeds before it tried the others", n)
	}
}
