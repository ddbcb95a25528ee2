package probes

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// TestProbesAreKnown: by both directions, for as long as an answer may take, and no more of them than
// the bound.
func TestProbesAreKnown(t *testing.T) {
	now := time.Now()
	a, b := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	var tr Tracer
	tr.Register(firewall.Probe{Client: a, Server: b, Protocol: identity.UDP, Port: 53}, 4000, now)
	tr.Register(firewall.Probe{Client: a, Server: b, Protocol: identity.ICMP, Port: 8}, 77, now)
	record := func(client, server netip.Addr, p identity.Protocol, from, to uint16) *flow.Record {
		return &flow.Record{Time: now, Client: client, Server: server, Protocol: p, ClientPort: from, Port: to, Event: flow.NewConnection}
	}
	for _, row := range []struct {
		r    *flow.Record
		want bool
	}{
		{record(a, b, identity.UDP, 4000, 53), true}, {record(b, a, identity.UDP, 53, 4000), true},
		{record(a, b, identity.UDP, 4001, 53), false}, {record(a, b, identity.TCP, 4000, 53), false},
		{record(a, b, identity.ICMP, 77, 8), true}, {record(b, a, identity.ICMP, 77, 0), true}, {record(a, b, identity.ICMP, 78, 8), false},
	} {
		if got := tr.IsProbe(row.r); got != row.want {
			t.Errorf("%+v: ours %v, want %v", row.r, got, row.want)
		}
	}
	for range 2 * probesKept {
		tr.Register(firewall.Probe{Client: b, Server: a, Protocol: identity.TCP, Port: 1}, 1, now)
	}
	if len(tr.sent) != probesKept {
		t.Errorf("%d probes are remembered, the bound is %d", len(tr.sent), probesKept)
	}
	late := record(b, a, identity.TCP, 1, 1)
	late.Time = now.Add(probeKept + time.Second)
	if tr.IsProbe(late) || len(tr.sent) != 0 {
		t.Errorf("a probe is known for ever: %d are left", len(tr.sent))
	}
}
