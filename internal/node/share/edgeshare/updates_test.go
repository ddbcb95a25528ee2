package edgeshare

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Each change here is too small to double the count, and still changes what other nodes must allow.
func TestEdgeIsPublishedAgain(t *testing.T) {
	tests := []struct {
		name          string
		before, after flow.Edge
		want          bool
	}{
		{"one more connection", flow.Edge{AtClient: flow.Tally{Allowed: 8}}, flow.Edge{AtClient: flow.Tally{Allowed: 9}}, false},
		{
			"the server's end lets it pass",
			flow.Edge{AtClient: flow.Tally{WouldDeny: 8}, AtServer: flow.Tally{Denied: 8}},
			flow.Edge{AtClient: flow.Tally{WouldDeny: 9}, AtServer: flow.Tally{Denied: 8, WouldDeny: 1}}, true,
		},
		{
			"the server answers",
			flow.Edge{AtServer: flow.Tally{WouldDeny: 8, Unanswered: 8}}, flow.Edge{AtServer: flow.Tally{WouldDeny: 9, Unanswered: 8}}, true,
		},
		{
			"its packets are DNS queries",
			flow.Edge{AtClient: flow.Tally{Allowed: 8}}, flow.Edge{AtClient: flow.Tally{Allowed: 8}, Application: flow.Application{Name: "DNS"}}, true,
		},
	}
	for _, tt := range tests {
		tt.before.Key = flow.Key{Protocol: identity.UDP, Port: 5335}
		tt.after.Key = tt.before.Key
		if got := sharedOf(&tt.before).needsUpdate(&tt.after); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
