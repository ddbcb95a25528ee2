package dataplane

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

func TestFramesBeforeAdmission(t *testing.T) {
	mac := [6]byte{2, 0, 0, 0, 0, 1}
	formed := netip.MustParseAddr("2001:db8::ff:fe00:1")
	queries := 0
	kernel := func() []store.Interface {
		queries++
		return []store.Interface{{MAC: net.HardwareAddr(mac[:]).String(), Formed: []netip.Addr{formed}}}
	}
	var f formedSources
	expect := func(what string, r flow.Record, want bool) {
		t.Helper()
		if got := f.precedesAdmission(r, kernel); got != want {
			t.Errorf("%s: got %t, want %t", what, got, want)
		}
	}

	sent := time.Now().Add(-time.Hour)
	honest := flow.Record{Time: sent, Client: formed, SourceMAC: mac}
	expect("the daemon has not noticed the address", honest, true)
	expect("another address", flow.Record{Time: sent, Client: formed.Next(), SourceMAC: mac}, false)
	expect("another MAC", flow.Record{Time: sent, Client: formed}, false)
	if queries != 1 {
		t.Errorf("got %d queries for frames that precede the first, want 1", queries)
	}

	admitted := time.Now()
	active := []firewall.Interface{{MAC: mac[:], Addrs: []netip.Addr{formed}}}
	f.admit(active, admitted)
	f.admit(active, admitted.Add(time.Hour))
	expect("the guard got the address an hour later", honest, true)
	expect("the guard dropped it for another reason", flow.Record{Time: admitted.Add(time.Minute), Client: formed, SourceMAC: mac}, false)

	for range 10 * maxFormed {
		formed = formed.Next()
		f.admit([]firewall.Interface{{MAC: mac[:], Addrs: []netip.Addr{formed}}}, admitted)
	}
	if len(f.admitted) > maxFormed+1 {
		t.Errorf("got %d remembered addresses, want at most %d", len(f.admitted), maxFormed+1)
	}
}
