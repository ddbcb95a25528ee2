package impact

import (
	"slices"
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

func TestBrokenLookups(t *testing.T) {
	const record = "_ldap._tcp.corp.example"
	list := func(mode, names string) api.ApplyRequest {
		text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop}, " +
			"spec: {podSelector: {}, isolate: false, lookups: {names: [" + names + "]}}}"
		return api.ApplyRequest{Files: []api.File{{Name: "web.yaml", Data: text}}, Mode: mode, Services: []string{"shop/web"}}
	}
	call := callToCart("web")
	call.Server = flow.End{Kind: identity.World, Name: "called.example"}
	call.Names.Items = []flow.Seen[flow.DNSName]{{What: "called.example"}}
	risk := []string{"shop/web has looked up " + record + ", which would get NXDOMAIN"}

	for _, tt := range []struct {
		name        string
		before, now api.ApplyRequest
		want        []string
	}{
		{"removed from the list", list("enforce", record), list("enforce", ""), risk},
		{"enforced later", list("alert", ""), list("enforce", ""), risk},
		{"listed", list("alert", record), list("enforce", record), nil},
		{"not enforced", list("alert", record), list("alert", ""), nil},
		{"stopped already", list("enforce", "other.example"), list("enforce", ""), nil},
	} {
		s := shopState(t, tt.before)
		ev := &Evidence{View: s.View, Edges: []flow.Edge{call}, LookedUp: map[string][]string{"shop/web": {record, "called.example"}}}
		p := Of(planOf(t, s, tt.now), ev, "")
		if broken := OfKind(p.Consequences, api.ConsequenceBreaksLookup); !slices.Equal(p.Risks, tt.want) || len(broken) != len(tt.want) {
			t.Errorf("%s: got %q and %d consequences, want %q with one each", tt.name, p.Risks, len(broken), tt.want)
		}
	}
}
