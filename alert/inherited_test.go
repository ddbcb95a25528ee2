package alert

import (
	"testing"
	"time"
)

// TestInheritedAlert verifies that an alert stays listed once when its node is forgotten, and that its acknowledgement
// keeps another node from sending it again, unless it is high.
func TestInheritedAlert(t *testing.T) {
	for severity, wantSent := range map[Severity]int{Medium: 0, High: 1} {
		f := newFleet(t, "removed", "heir")
		removed, heir := f.nodes[0], f.nodes[1]
		event := Alert{Kind: Tamper, Severity: severity, Client: Party{Service: "shop/web"}, Reason: "a route was added"}
		f.see(0, event)
		f.pass(time.Second)
		removed.Ack(removed.List()[0].ID)
		f.pass(time.Second)

		changed, _ := removed.Changes()
		key := changed[0].Key
		heir.Inherit(map[string]map[string]*Shared{key: {"removed": removed.SentState(key)}})
		for _, step := range []string{"shared and inherited", "only inherited"} {
			if list := heir.List(); len(list) != 1 || list[0].Count != 1 || list[0].Details.Acked.IsZero() {
				t.Errorf("%s, %s: %+v", severity, step, list)
			}
			heir.Hear("removed", key, nil)
		}

		f.see(1, event)
		if len(f.sent) != wantSent {
			t.Errorf("%s: sent %+v, want %d notifications", severity, f.sent, wantSent)
		}
	}
}
