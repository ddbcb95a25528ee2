package tamper

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// TestEventsWaitForNewInterfaces: while another ADD keeps a new interface out of the record, the events that configure
// it are examined again, but only for a limited time.
func TestEventsWaitForNewInterfaces(t *testing.T) {
	now := time.Now()
	for _, test := range []struct {
		kind     firewall.EventKind
		outdated bool
		age      time.Duration
		want     eventClass
	}{
		{firewall.EventLink, true, 0, eventAwaitsInterfaces},
		{firewall.EventAddress, true, 0, eventAwaitsInterfaces},
		{firewall.EventRoute, true, 0, eventAwaitsInterfaces},
		{firewall.EventRoute, true, UnannouncedWait, eventForeign},
		{firewall.EventAddress, true, UnannouncedWait, eventAwaitsInterfaces},
		{firewall.EventAddress, true, engineWait, eventForeign},
		{firewall.EventRoute, false, 0, eventForeign},
		{firewall.EventNftables, true, 0, eventForeign},
	} {
		at := Attachment{Interfaces: []store.Interface{{Name: "eth0", Network: "first"}}, Outdated: test.outdated}
		e := firewall.Event{Kind: test.kind, Index: 3, Time: now.Add(-test.age)}
		if got := new(Detector).triage(at, e, now); got != test.want {
			t.Errorf("%+v: got class %d", test, got)
		}
	}
}
