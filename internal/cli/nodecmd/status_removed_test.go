package nodecmd

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

func TestRemovedRulesCountAsUnprotected(t *testing.T) {
	s := api.Status{
		Protection: map[string]int{api.ProtectionUnconfirmed: 5, api.ProtectionNone: 1},
		Down:       []api.DownNode{{Node: "a", Workloads: 2, Effect: "its rules stay"}, {Node: "b", Workloads: 3, Effect: "its rules stay"}},
	}
	countRemovedRules(&s, []downtime.Outcome{{}, {Removal: &downtime.Order{Who: "alice"}}})

	if s.Protection[api.ProtectionUnconfirmed] != 2 || s.Protection[api.ProtectionNone] != 4 {
		t.Errorf("got %v, want 2 unconfirmed and 4 unprotected", s.Protection)
	}
	if s.Down[0].Effect != "its rules stay" || !strings.HasPrefix(s.Down[1].Effect, "alice removed the rules of its 3 workloads") {
		t.Errorf("got %+v, want only b without rules", s.Down)
	}
}
