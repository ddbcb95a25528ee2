package firewall

import (
	"net"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestOwnConnectionsStayOpen asks each method that closes connections to close all of them.
func TestOwnConnectionsStayOpen(t *testing.T) {
	t.Parallel()
	all := func(_, _ netip.AddrPort) bool { return true }
	for name, closeAll := range map[string]func(*testing.T, *testWorkload) error{
		"Apply": func(t *testing.T, w *testWorkload) error {
			w.apply(t, policy.Enforce, both(egress(), ingress()))
			return nil
		},
		"EndIncoming":    func(t *testing.T, w *testWorkload) error { return w.ns.EndIncoming(t.Context(), all) },
		"EndConnections": func(t *testing.T, w *testWorkload) error { return w.ns.EndConnections(t.Context(), all) },
		"EndDenied": func(t *testing.T, w *testWorkload) error {
			return w.ns.EndDenied(t.Context(), func(policy.Direction, netip.Addr, uint16) bool { return true })
		},
	} {
		t.Run(name, func(t *testing.T) {
			node := newTestNode(t)
			w, client := node.workload(t), node.workload(t)
			w.apply(t, policy.Learn, policy.Sides{})
			w.ns.OnEnded(func(r flow.Record) {
				if r.Client != client.v4 {
					t.Errorf("got the record %+v, want only that of the other workload", r)
				}
			})
			const added = "198.51.100.9" // no spec has it
			kerneltest.In(t, w.path, "ip", "address", "add", added+"/32", "dev", "lo")
			w.serve(t, 80, 80) // on both families, so IPv4 clients have mapped addresses

			v4, v6 := w.v4.String(), w.v6.String()
			var own []net.Conn
			for _, ends := range [][2]string{{"127.0.0.1", "127.0.0.1"}, {"127.0.0.6", v4}, {"::1", "::1"}, {v4, v4}, {v6, "::1"}, {added, v4}, {v4, added}} {
				err := netns.Enter(w.path, func() error {
					dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ends[0])}, Timeout: kerneltest.Patience(true)}
					c, err := dialer.Dial("tcp", net.JoinHostPort(ends[1], "80"))
					own = append(own, c)
					return err
				})
				if err != nil {
					t.Fatal(err)
				}
				defer own[len(own)-1].Close()
			}
			dialed, accepted, _ := acceptFirst(t, client, w, 81)

			if err := closeAll(t, w); err != nil {
				t.Fatal(err)
			}
			if deliver(accepted, dialed) == nil {
				t.Error("the connection of another workload continues")
			}
			for _, c := range own {
				if !exchange(c, []byte("ping"), kerneltest.Patience(true)) {
					t.Errorf("the connection from %v to %v has ended", c.LocalAddr(), c.RemoteAddr())
				}
			}
		})
	}
}
