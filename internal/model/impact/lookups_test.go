package impact

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestBlockedNames(t *testing.T) {
	const text = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop}, " +
		"spec: {podSelector: {}, egress: [{ports: [{port: 443}]}]}}"
	s := shopState(t, api.ApplyRequest{Files: []api.File{{Name: "web.yaml", Data: text}}})
	callTo := func(name string, port uint16) flow.Edge {
		e := callToCart("web")
		e.Server, e.Port = flow.End{Kind: identity.World, Name: name}, port
		e.Names.Items = []flow.Seen[flow.DNSName]{{What: flow.DNSName(name)}}
		return e
	}

	got := BlockedNames(s, []flow.Edge{callTo("blocked.example", 22), callTo("both.example", 443), callTo("both.example", 22)})
	for name, want := range map[string]bool{"blocked.example": true, "both.example": false, "uncalled.example": false} {
		if blocked := got[CalledName{shopService("web"), name}]; blocked != want {
			t.Errorf("%s: got blocked %t, want %t", name, blocked, want)
		}
	}
}
