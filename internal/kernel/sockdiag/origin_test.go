package sockdiag

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// The kernel reads the counters of a socket in two steps, between which a busy connection moves on.
func TestOriginOfBusyConnection(t *testing.T) {
	roottest.Need(t)
	for name, size := range map[string]int{"single bytes": 1, "messages": 1000, "bulk": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			d, err := OpenPath(netns.OwnPath)
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			client, server := busyConnection(t, size)
			dialing, accepting := client.LocalAddr().String(), server.LocalAddr().String()
			origins := map[[2]string]Origin{{dialing, accepting}: Dialed, {accepting, dialing}: Accepted}

			checked := 0
			for range 200 {
				list, err := d.TCPWithOrigins()
				if err != nil {
					t.Fatal(err)
				}
				for _, s := range list.Open {
					ends := [2]string{s.Local.String(), s.Remote.String()}
					if want, ours := origins[ends]; ours {
						if checked++; s.Origin != want {
							t.Fatalf("%s to %s: got origin %d, want %d", s.Local, s.Remote, s.Origin, want)
						}
					}
				}
			}
			if checked == 0 {
				t.Error("the connection was never listed")
			}
		})
	}
}

// busyConnection returns both ends of a connection. They keep sending messages of a size until the test ends.
func busyConnection(t *testing.T, size int) (client, server net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err == nil {
		server, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, c := range []net.Conn{client, server} {
		t.Cleanup(func() { c.Close() })
		running.Go(func() { _, _ = io.Copy(io.Discard, c) })
		running.Go(func() {
			for message := make([]byte, size); t.Context().Err() == nil; {
				_, _ = c.Write(message)
			}
		})
	}
	return client, server
}
