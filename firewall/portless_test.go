package firewall

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// sendsRaw reports whether a packet of an IP protocol arrives at the other workload.
func (w *testWorkload) sendsRaw(t *testing.T, to *testWorkload, protocol identity.Protocol, v6 bool, wait time.Duration) bool {
	network := fmt.Sprintf("ip:%d", protocol)
	var sockets [2]net.PacketConn
	for i, end := range []*testWorkload{w, to} {
		if err := netns.Enter(end.path, func() (err error) {
			sockets[i], err = net.ListenPacket(network, end.addr(v6).String())
			return err
		}); err != nil {
			t.Fatal(err)
		}
		defer sockets[i].Close()
	}
	if _, err := sockets[0].WriteTo(make([]byte, 32), sockets[1].LocalAddr()); err != nil {
		return false
	}
	_ = sockets[1].SetReadDeadline(time.Now().Add(wait))
	_, _, err := sockets[1].ReadFrom(make([]byte, 128))
	return err == nil
}

func TestPortlessProtocols(t *testing.T) {
	t.Parallel()
	const gre, esp, vrrp = 47, 50, 112
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	only := func(w *testWorkload, p identity.Protocol) []policy.Entry {
		return []policy.Entry{testEntry(w.v4.String(), p, 0, 65535), testEntry(w.v6.String(), p, 0, 65535)}
	}
	open := policy.Sides{}
	for _, row := range []struct {
		name            string
		client, server  policy.Sides
		allowed, denied identity.Protocol
		reply           bool // replies are not tracked and need their own rule
	}{
		{"egress", both(egress(only(server, gre)...), ingress()), open, gre, vrrp, false},
		{"both directions", both(egress(only(server, gre)...), ingress(only(server, gre)...)), open, gre, vrrp, true},
		{"ingress", open, both(egress(), ingress(only(client, esp)...)), esp, gre, false},
		{"deny", denyOut(open, only(server, gre)...), open, vrrp, gre, true},
	} {
		client.apply(t, policy.Enforce, row.client)
		server.apply(t, policy.Enforce, row.server)
		for _, v6 := range []bool{false, true} {
			for p, want := range map[identity.Protocol]bool{row.allowed: true, row.denied: false} {
				if got := client.sendsRaw(t, server, p, v6, kerneltest.Patience(want)); got != want {
					t.Errorf("%s, %s: %s arrived = %v", row.name, familyName(v6), p.Name(), got)
				}
			}
			if got := server.sendsRaw(t, client, row.allowed, v6, kerneltest.Patience(row.reply)); got != row.reply {
				t.Errorf("%s, %s: the reply arrived = %v", row.name, familyName(v6), got)
			}
		}
	}
}
