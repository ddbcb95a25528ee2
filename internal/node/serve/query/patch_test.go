package query

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

func TestOnlyLaterCallsAreDueToAQuarantine(t *testing.T) {
	at := time.Now()
	a := &alert.Alert{Details: &alert.Details{Responses: []alert.Response{{Time: at, QuarantineUntil: at.Add(time.Hour)}}}}
	for name, tt := range map[string]struct {
		edge alert.Edge
		want bool
	}{
		"the attack, repeated in quarantine": {alert.Edge{First: at.Add(-time.Minute), Quarantined: true}, false},
		"an ordinary call in quarantine":     {alert.Edge{First: at.Add(time.Minute), Quarantined: true}, true},
		"a denial after the quarantine":      {alert.Edge{First: at.Add(2 * time.Hour)}, false},
	} {
		if got := isDueToQuarantine(a, tt.edge); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
