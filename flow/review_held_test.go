package flow

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// review reviews the graph as a daemon does, and returns the number of edges that wait for a decision.
func (h *habitual) review() (waiting int) {
	held, _ := Review(h.graph.Edges(), h.view)
	h.graph.SetHeld(held)
	for _, e := range h.graph.Edges() {
		if e.Waits() && !IsMetadata(e.Server) {
			waiting++
		}
	}
	return waiting
}

func TestHeldStaysHeld(t *testing.T) {
	for name, prepare := range map[string]func(h *habitual){
		"a call by address": func(*habitual) {},
		"a call during a scan": func(h *habitual) {
			for port := uint16(2000); port < 2010; port++ {
				h.knock("adservice", 0, h.peers["cartservice"][0], port)
			}
		},
	} {
		h := newHabitual(t)
		prepare(h)
		for replica := range 2 {
			h.call("adservice", replica, h.peers["paymentservice"][0], 50051)
			if got := h.review(); got != 1 {
				t.Errorf("%s: %d edges are held after the call of replica %d, want 1", name, got, replica)
			}
		}
	}
}

// TestUnconfirmedScanHoldsNoOlderEdge verifies that the result does not depend on when the server's node reports.
func TestUnconfirmedScanHoldsNoOlderEdge(t *testing.T) {
	h := newHabitual(t)
	cart := h.peers["cartservice"][0]
	for port := uint16(100); port < 130; port++ {
		h.report(policy.Egress, "frontend", 0, cart, port, false)
	}
	h.review()
	for port := uint16(100); port < 130; port++ {
		h.knock("frontend", 0, cart, port)
	}
	if got := h.review(); got != 0 {
		t.Errorf("%d edges are held after a scan of closed ports", got)
	}
}

func TestControllerMayCallBackends(t *testing.T) {
	for _, tt := range []struct {
		name      string
		fromStart bool // its call of the API server
		server    string
		port      uint16
		want      int
	}{
		{"a backend on its Service's port", true, "paymentservice", 50051, 0},
		{"another port of that pod", true, "paymentservice", 22, 1},
		{"a workload that has just found the API server", false, "paymentservice", 50051, 1},
	} {
		h := newHabitual(t)
		client := EndOf(h.view.Peer(h.peers["adservice"][0]))
		watch := Edge{Key: Key{client, End{Kind: identity.Network, Name: identity.APIServerName}, identity.TCP, 6443},
			First: morning, Last: morning.Add(time.Hour), AtClient: Tally{Allowed: 1}, Early: tt.fromStart}
		watch.Addrs.note(netip.MustParseAddr("192.0.2.1"), morning, 1)
		h.graph.Restore([]Edge{watch})
		h.call("adservice", 0, h.peers[tt.server][0], tt.port)
		if got := h.review(); got != tt.want {
			t.Errorf("%s: %d edges are held, want %d", tt.name, got, tt.want)
		}
	}
}
