package alert

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestLateDropKeepsItsCauseInAnyOrder(t *testing.T) {
	blocked := Edge{Last: time.Unix(1, 0), Quarantined: true}
	late := Edge{Last: time.Unix(2, 0), causeEnded: true}
	for _, edges := range [][2]Edge{{blocked, late}, {late, blocked}} {
		e := edges[0]
		e.merge(edges[1])
		if !e.Quarantined || e.causeEnded {
			t.Errorf("%+v: got %+v, want the quarantine as its cause", edges, e)
		}
	}
}

func TestAdviceAroundQuarantines(t *testing.T) {
	db := Edge{Server: "shop/db", Protocol: identity.TCP, Port: 5432}
	cache := Edge{Server: "shop/cache", Protocol: identity.TCP, Port: 6379, Quarantined: true}
	released := cache
	released.merge(Edge{Last: time.Now()})
	web := Party{Service: "shop/web", Workload: "shop/web-1"}

	for name, tt := range map[string]struct {
		client   Party
		severity Severity
		edges    []Edge
		want     []string
	}{
		"attack":           {web, High, []Edge{db}, []string{"allow abc shop/db:TCP/5432", "quarantine abc"}},
		"ordinary":         {web, Medium, []Edge{db}, []string{"allow abc shop/db:TCP/5432"}},
		"from outside":     {Party{Service: "world"}, High, []Edge{db}, []string{"allow abc shop/db:TCP/5432"}},
		"quarantined":      {web, High, []Edge{cache}, nil},
		"partly":           {web, Medium, []Edge{cache, db}, []string{"allow abc shop/db:TCP/5432", "deny abc shop/db:TCP/5432"}},
		"denied afterward": {web, Medium, []Edge{released}, []string{"allow abc shop/cache:TCP/6379"}},
	} {
		a := Alert{ID: "abc", Kind: DeniedBy, Severity: tt.severity, Client: tt.client, Fix: "add a rule", Details: &Details{Edges: tt.edges}}.forDelivery()
		var got []string
		for _, c := range a.Details.Commands {
			got = append(got, strings.TrimPrefix(c, "bulkhead "))
			if !strings.Contains(a.Advice, c) {
				t.Errorf("%s: the advice %q lacks %q", name, a.Advice, c)
			}
		}
		if !slices.Equal(got, tt.want) || tt.want == nil && strings.Contains(a.Advice, "allow") {
			t.Errorf("%s: got %q with the advice %q, want %q", name, got, a.Advice, tt.want)
		}
	}
}
