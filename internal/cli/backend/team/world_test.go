package team

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestOrderIsUnknownWithoutPublishedPriority(t *testing.T) {
	allows := policy.SideDecision{Verdict: policy.Allow, By: policy.Key{Namespace: "shop", Name: "web"}}
	tier := policy.NamespaceTier.String()
	for _, tt := range []struct {
		own   policy.SideDecision
		other servicegraph.Side
		want  bool
	}{
		{allows, servicegraph.Side{Denied: true, Tier: tier}, true},
		{policy.SideDecision{Verdict: policy.Deny, By: allows.By}, servicegraph.Side{Tier: tier}, true},
		{allows, servicegraph.Side{Denied: true, Tier: tier, Priority: 2000}, false},
		{allows, servicegraph.Side{Denied: true, Tier: policy.AdminTier.String()}, false},
		{allows, servicegraph.Side{Tier: tier}, false},
		{policy.SideDecision{Verdict: policy.Allow}, servicegraph.Side{Denied: true, Tier: tier}, false},
	} {
		if got := unknownOrder(tt.own, tt.other); (got != "") != tt.want {
			t.Errorf("%+v and %+v: got %q, want a doubt: %t", tt.own, tt.other, got, tt.want)
		}
	}
}
