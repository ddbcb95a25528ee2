package observe

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestOnlyNodesWithPodsHideCalls(t *testing.T) {
	for name, tt := range map[string]struct {
		missing   string
		concerned map[identity.Service]bool
		want      bool
	}{
		"it answers":           {"", nil, false},
		"it is idle":           {"it is down", map[identity.Service]bool{}, false},
		"it ran a pod":         {"it is down", map[identity.Service]bool{{Namespace: "ops", Name: "job"}: true}, true},
		"its pods are unknown": {"it is down", nil, true},
	} {
		var ev Evidence
		if ev.add("n2", &Report{Missing: tt.missing}, tt.concerned); ev.Unreported != tt.want {
			t.Errorf("%s: got unreported %t, want %t", name, ev.Unreported, tt.want)
		}
	}
}
