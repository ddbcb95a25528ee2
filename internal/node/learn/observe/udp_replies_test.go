package observe

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestUDPQuestions: what is an answer from elsewhere, and what a question.
func TestUDPQuestions(t *testing.T) {
	a, b, c, all := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3"), netip.MustParseAddr("239.255.255.250")
	now := time.Now()
	d := testObserver(t, &now)
	for _, x := range []struct {
		what         string
		from, to     netip.Addr
		sport, dport uint16
		after        time.Duration
		answer       bool
	}{
		{"to a client's port, before any question", b, a, 69, 40000, 0, false},
		{"a question", a, c, 40001, 69, 0, false},
		{"from another port", c, a, 50000, 40001, time.Second, true},
		{"to another port of the client, whose later questions nobody told", c, a, 50000, 40002, time.Minute, true},
		{"from another address", b, a, 50000, 40001, time.Minute, true},
		{"from another address, to a port that did not ask", b, a, 50000, 40009, time.Minute, false},
		{"a question of its own", c, a, 50000, 53, time.Minute, false},
		{"between peers that use one port", c, a, 51820, 51820, time.Minute, false},
		{"long after the question", c, a, 50000, 40001, time.Hour, false},
		{"a question to everybody", a, all, 40003, 1900, time.Hour, false},
		{"who feels asked", b, a, 1900, 40004, time.Hour, true},
	} {
		r := flow.Record{Time: now.Add(x.after), Event: flow.NewConnection, Direction: policy.Ingress, Protocol: identity.UDP,
			Client: x.from, Server: x.to, ClientPort: x.sport, Port: x.dport}
		if got := d.classifyReply(&r, identity.Peer{Addr: x.from}, identity.Peer{Addr: x.to}) == strayReply; got != x.answer {
			t.Errorf("%s: answer %t, want %t", x.what, got, x.answer)
		}
	}
}

// TestClockAndUDPRequests: after the clock was hours ahead, a port that a program opens now is known as one, and a datagram
// is no answer to what was asked then.
func TestClockAndUDPRequests(t *testing.T) {
	now := time.Now().Add(5 * time.Hour)
	d := testObserver(t, &now)
	client, server := netip.MustParseAddr("10.88.0.2"), netip.MustParseAddr("10.88.0.3")
	d.udpRequests.note(&flow.Record{Time: now, Client: client, Server: server, Protocol: identity.UDP, Port: 53})
	d.FollowClock()
	now = time.Now()
	d.FollowClock()

	if d.udpRequests.answeredBy(&flow.Record{Time: now, Client: server, Server: client, Protocol: identity.UDP, Port: 4000}) {
		t.Error("a datagram is taken for an answer")
	}
}
