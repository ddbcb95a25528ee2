package alerting

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestKindFilterFindsParts(t *testing.T) {
	now := time.Now()
	folder := &alert.Folder{Now: func() time.Time { return now }}
	denied := alert.Alert{Kind: alert.DeniedBy, Severity: alert.High, Verdict: policy.Deny, First: now, Last: now,
		Client: alert.Party{Service: "shop/web"}, Server: alert.Party{Service: "shop/db"}, Protocol: identity.TCP, Port: 80}
	unseen := denied
	unseen.Kind = alert.NewEdge
	unseen.Severity = alert.Medium
	unseen.Verdict = policy.Allow
	unseen.Server.Service = "shop/cart"
	folder.Add(denied, 0)
	folder.Add(unseen, 0)
	now = now.Add(time.Minute)
	sent := folder.Due()
	if len(sent) != 1 {
		t.Fatalf("got %d notifications, want 1", len(sent))
	}

	for kind, want := range map[alert.Kind][]alert.Kind{
		"":             {alert.DeniedBy, alert.DeniedBy},
		alert.DeniedBy: {alert.DeniedBy, alert.DeniedBy},
		alert.NewEdge:  {alert.NewEdge}, // an update does not repeat an unchanged part
		alert.Tamper:   nil,
	} {
		filter := kindFilter{kind: kind, list: func() []alert.Alert { return folder.ListOfKind(kind, nil) }}
		var got []alert.Kind
		for _, a := range append(filter.parts(sent[0]), filter.parts(sent[0])...) {
			got = append(got, a.Kind)
		}
		if !slices.Equal(got, want) {
			t.Errorf("kind %q: got %q, want %q", kind, got, want)
		}
	}
}
