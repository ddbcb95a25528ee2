package rollout

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestOpenAlerts(t *testing.T) {
	inReview := api.HeldEdge{Edge: api.Edge{Client: "shop/web", Server: "203.0.113.7", Protocol: "TCP", Port: 25}}
	for name, tt := range map[string]struct {
		edge   alert.Edge
		blocks bool
	}{
		"a reply":                  {alert.Edge{Server: "shop/db", Verdict: policy.Alert}, true},
		"a reply that is allowed":  {alert.Edge{Server: "shop/db", Verdict: policy.Alert, Passed: time.Now()}, false},
		"a reply that was dropped": {alert.Edge{Server: "shop/db", Verdict: policy.Deny}, false},
		"a reply of others":        {alert.Edge{Client: "shop/api", Server: "shop/db", Verdict: policy.Alert}, false},
		"an expired name":          {alert.Edge{Server: "203.0.113.7", Protocol: identity.TCP, Port: 443, Verdict: policy.Alert}, true},
		"a call in review":         {alert.Edge{Server: "203.0.113.7", Protocol: identity.TCP, Port: 25, Verdict: policy.Alert}, false},
	} {
		a := alert.Alert{ID: "abc", Client: alert.Party{Service: "shop/web"}, Details: &alert.Details{Edges: []alert.Edge{tt.edge}}}
		f := Facts{dropped: []alert.Alert{a}, Review: api.Review{Alerted: []api.HeldEdge{inReview}}}
		if got := f.openAlerts("shop/web"); (len(got) > 0) != tt.blocks {
			t.Errorf("%s: got the blockers %+v, want one: %t", name, got, tt.blocks)
		}
	}
}

func TestAddressOfAMissedNameIsNotOffered(t *testing.T) {
	call := api.HeldEdge{Edge: api.Edge{Client: "shop/web", Server: "203.0.113.7", Protocol: "TCP", Port: 25}, State: StateDenied}
	for missed, want := range map[bool]string{true: "bulkhead alerts show abc", false: "bulkhead allow shop/web 203.0.113.7 TCP/25"} {
		edge := alert.Edge{Server: "203.0.113.7", Protocol: identity.TCP, Port: 25, NameMissed: missed}
		a := alert.Alert{ID: "abc", Client: alert.Party{Service: "shop/web"}, Details: &alert.Details{Edges: []alert.Edge{edge}}}
		f := Facts{dropped: []alert.Alert{a}}
		if got := f.decisions(call, &Options{}).Commands; got[0] != want || missed && len(got) > 1 {
			t.Errorf("name missed: %t: got the commands %q, want %q first", missed, got, want)
		}
	}
}
