package alerting

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestOnlyAnAlertsPolicyIsABlock(t *testing.T) {
	change := lastChange{alertIDs: func() map[string]bool { return map[string]bool{"7k2p9x": true} }}
	for name, want := range map[string]bool{"block-7k2p9x": true, "block-egress": false, "7k2p9x": false} {
		d := policy.Decision{Egress: policy.SideDecision{Verdict: policy.Deny, Rule: name + " egress[0]", By: policy.Key{Name: name}}}
		if got := change.blocked(d); got != want {
			t.Errorf("%s: blocked = %v", name, got)
		}
	}
}
