package observe

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A call that worked is no evidence of a scan. One replica's closed port must therefore not count as working when a client
// tries it on the next replica, whether that runs on this node or on another.
func TestClosedPortNeverWorked(t *testing.T) {
	key := flow.Key{Server: flow.End{Kind: identity.Pod}, Protocol: identity.TCP, Port: 7001}
	for _, tt := range []struct {
		name     string
		atServer flow.Tally
		verdict  policy.Verdict
		want     bool
	}{
		{"closed in mode learn", flow.Tally{Unanswered: 2}, policy.Alert, false},
		{"closed in mode alert", flow.Tally{WouldDeny: 2, Unanswered: 2}, policy.Alert, false},
		{"open in mode alert", flow.Tally{WouldDeny: 2}, policy.Alert, true},
		{"opened in mode alert", flow.Tally{WouldDeny: 3, Unanswered: 1}, policy.Alert, true},
		{"opened in mode learn", flow.Tally{Allowed: 2, Unanswered: 5}, policy.Alert, true},
		{"blocked, and the counters may hide that it was opened", flow.Tally{WouldDeny: 501, Unanswered: 501}, policy.Deny, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			e := flow.Edge{Key: key, First: time.Unix(1, 0), AtServer: tt.atServer}
			e.AtServer.Heard = 1

			c := alert.Case{Sighting: flow.Sighting{Key: key}, Record: flow.Record{Verdict: tt.verdict, Count: 1}}
			if got := passedBefore(&e, &c); got != tt.want {
				t.Errorf("worked on this node: got %t, want %t", got, tt.want)
			}

			var elsewhere workedElsewhere
			if since, _ := elsewhere.first(otherNode{edge: e}, key, tt.verdict); since.IsZero() == tt.want {
				t.Errorf("worked on another node since %v, want it to have worked: %t", since, tt.want)
			}
		})
	}
}

// otherNode is a cluster that has shared one edge.
type otherNode struct {
	EdgeExchange
	edge flow.Edge
}

func (n otherNode) RemoteEdges() []flow.Edge   { return []flow.Edge{n.edge} }
func (n otherNode) RemoteEdgesVersion() string { return "1" }
