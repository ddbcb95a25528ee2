package dataplane_test

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestClockAndSockets verifies that a socket list read while the clock was ahead is discarded when it is set back.
func TestClockAndSockets(t *testing.T) {
	now := time.Now().Add(5 * time.Hour)
	n := nodetest.New(t, t.TempDir(), &now)
	w := n.Dataplane.AddSimulated(store.Workload{ID: "web-1", NetNS: "/proc/self/ns/net"}, nil, now)
	n.Observer.FollowClock()
	now = time.Now()
	n.Observer.FollowClock()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := netip.MustParseAddrPort(l.Addr().String()).Port()
	if w.Unanswered(&flow.Record{Time: now.Add(time.Second), Event: flow.NewConnection, Direction: policy.Ingress, Sensor: flow.InNamespace, Protocol: identity.TCP, Port: port}) {
		t.Error("nobody is said to listen at a port that is open")
	}
}
