package observe

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// TestStoppedIsNotHeld verifies that a connection that the client's node allowed is reported as held only after the
// server's node had time to report that it denied it.
func TestStoppedIsNotHeld(t *testing.T) {
	now := time.Now()
	d := testObserver(t, &now)
	service := func(name string) flow.End {
		return flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: name}}
	}
	for _, tt := range []struct {
		name   string
		age    time.Duration
		server flow.Tally
		want   string
	}{
		{"fresh", 0, flow.Tally{}, "later"},
		{"stopped", 0, flow.Tally{Denied: 1}, ""},
		{"answered", 0, flow.Tally{Allowed: 1}, "held"},
		{"silent", time.Minute, flow.Tally{}, "held"},
	} {
		e := flow.Edge{Key: flow.Key{Client: service("web"), Server: service(tt.name), Protocol: identity.TCP, Port: 80},
			First: now.Add(-tt.age), Last: now, AtClient: flow.Tally{Allowed: 1}, Held: "odd"}
		news := e
		e.AtServer = tt.server
		d.Graph.Restore([]flow.Edge{e})
		held, later := d.stillHeld([]flow.Edge{news})
		if got := strings.Repeat("held", len(held)) + strings.Repeat("later", len(later)); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
