package desired_test

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// Lifting the emergency switch rewrites mode records without dating them, so they must not date the change.
func TestTimeOfALift(t *testing.T) {
	lift := gossip.Record{Class: desired.ClassSwitch, Node: "n2", Time: 1_800_000_000_000 << 16}
	unset := gossip.Record{Class: desired.ClassMode, Key: desired.AllServices, Node: "n1", Time: 2}
	older := gossip.Record{Class: desired.ClassMode, Key: "shop/web", Node: "n1", Time: 1_700_000_000_000 << 16}
	var p desired.Plan
	p.Records = []gossip.Record{unset, older, lift}
	if node, at := p.Written(); node != "n2" || at != lift.Time {
		t.Errorf("with the switch: %s, %v", node, at)
	}
	p.Records = []gossip.Record{unset}
	if node, at := p.Written(); node != "" {
		t.Errorf("before the switch arrives: %s, %v", node, at)
	}
}
