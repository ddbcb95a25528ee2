package impact

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestJudge(t *testing.T) {
	const kind = api.ConsequenceIsolates
	list := []api.Consequence{
		{Kind: kind, Service: "own"},
		{Kind: kind, Service: "stopped"},
		{Kind: kind, Service: "latent", Latent: true, Call: &api.Edge{Client: "shop/web", Server: "shop/db"}},
		{Kind: kind, Service: "outside", Call: &api.Edge{Client: "world", Server: "shop/web"}},
		{Kind: kind, Service: "accepted"},
		{Kind: "of a later release", Service: "unknown"},
	}
	for scope, want := range map[Scope][]string{
		0:             {"own", "stopped", "latent", "outside", "unknown"},
		Own:           {"stopped", "latent", "outside", "unknown"},
		Own | Stopped: {"latent", "outside", "unknown"},
		Latent:        {"own", "stopped", "outside", "unknown"},
		Outside:       {"own", "stopped", "latent", "unknown"},
		Anywhere:      {"unknown"},
	} {
		var got []string
		for _, c := range Judge(list, Intent{
			Kinds:     Kinds{kind: scope},
			IsOwn:     func(service string) bool { return service == "own" },
			IsStopped: func(service string) bool { return service == "stopped" },
			Accepts:   func(c api.Consequence) bool { return c.Service == "accepted" },
		}) {
			got = append(got, c.Service)
		}
		if !slices.Equal(got, want) {
			t.Errorf("scope %b: got %q, want %q", scope, got, want)
		}
	}
}

func TestConsequencesOfOlderDaemon(t *testing.T) {
	row := api.PreviewRow{Edge: api.Edge{Client: "shop/web", Server: "shop/db", Protocol: "TCP", Port: 5432}}
	p := api.Preview{Breaks: []api.PreviewRow{row}, Incomplete: []string{"node b"}, NewlyEnforced: []string{"shop/db"}, Opened: []string{"egress of shop/web"}}
	var got []string
	for _, c := range Consequences(p) {
		got = append(got, Describe(c, func(name string) string { return name }))
	}
	want := []string{"break shop/web → shop/db TCP/5432", "rely on an incomplete preview: node b", "enforce shop/db", "open egress of shop/web"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
