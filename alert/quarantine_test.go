package alert

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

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
