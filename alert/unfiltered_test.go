package alert

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A restarted daemon and the other nodes have only the JSON of an alert.
func TestCallsOfTheNodeAreNotOfferedForDenial(t *testing.T) {
	d := newDenials()
	for _, port := range []uint16{5432, 8080} {
		c := allowedCall(t, d.now, "", port)
		c.Process, c.Known = nil, false
		d.Add(nodeCall(&c), policy.Ingress)
	}
	d.Due()

	for _, r := range d.entries {
		var stored Alert
		text, err := json.Marshal(r.Alert)
		if err != nil || json.Unmarshal(text, &stored) != nil {
			t.Fatalf("cannot store %s: %v", text, err)
		}
		a := stored.forDelivery()
		if text, _ := json.Marshal(a); strings.Contains(string(text), "bulkhead deny") || !strings.Contains(a.Advice, "--close-node") {
			t.Errorf("got %s, want --close-node instead of deny", text)
		}
	}
	if len(d.entries) == 0 {
		t.Error("no alert was stored")
	}
}
