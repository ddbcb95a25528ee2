package alert

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestSeenFrom(t *testing.T) {
	denied := func(client, breaks, reason string, servers ...string) Alert {
		a := Alert{Kind: DeniedBy, Verdict: policy.Deny, Protocol: identity.TCP, Port: 80, Breaks: breaks, Reason: reason, Advice: "secret", Fix: "secret",
			Client: Party{Service: client, Process: &flow.Process{Command: reason}}, Server: Party{Service: servers[0]}, Details: &Details{}}
		if strings.HasPrefix(client, "shop/") {
			a.Client.Process = nil
		}
		for _, s := range servers {
			a.Details.Edges = append(a.Details.Edges, Edge{Server: s, Protocol: identity.TCP, Port: 80, Reason: reason, Until: "secret",
				Change: "secret", Process: a.Client.Process})
		}
		return a
	}
	scan := denied("other/scanner", "", "secret", "secret/a", "shop/db")
	scan.Kind = PortScan
	own := denied("other/web", "in other words", "why", "shop/db")
	own.Violated = "shop/db"
	foreign := denied("other/web", "not shop/db", "secret", "shop/db")
	foreign.Violated = "other/web"
	for _, tt := range []struct {
		name   string
		alert  Alert
		reason string // empty if the alert is not visible
	}{
		{"inside", denied("shop/web", "policy shop/db", "why", "shop/db"), "why"},
		{"own policy", denied("other/web", "policy shop/db", "why", "shop/db"), "why"},
		{"the server's policy", denied("shop/web", "policy other/db", "secret", "other/db"), "shop/web → other/db TCP/80: blocked"},
		{"the client's policy", denied("other/web", "rule other/web egress[0]", "secret", "shop/db"), "other/web → shop/db TCP/80: blocked"},
		{"one of several", denied("other/web", "policy shop/db", "secret", "secret/a", "shop/db"), "other/web → shop/db TCP/80: blocked"},
		{"own policy by field", own, "why"},
		{"foreign policy by field", foreign, "other/web → shop/db TCP/80: blocked"},
		{"scan", scan, "other/scanner scans TCP/80 of shop/db"},
		{"unrelated", denied("other/web", "", "secret", "shopping/db"), ""},
	} {
		got, visible := tt.alert.SeenFrom("shop")
		text, _ := json.Marshal(got)
		if got.Reason != tt.reason || visible != (tt.reason != "") || strings.Contains(string(text), "secret") {
			t.Errorf("%s: visible %v: %s\nwant the reason %q and no secret", tt.name, visible, text, tt.reason)
		}
	}
}
