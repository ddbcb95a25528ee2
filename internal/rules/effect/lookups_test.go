package effect

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestCompareLookups(t *testing.T) {
	rules := func(names string) policy.LookupRules {
		out := policy.LookupRules{Policies: []*policy.Policy{{}}, Names: map[string]string{}}
		for name := range strings.FieldsSeq(names) {
			out.Names[name] = "a rule"
		}
		return out
	}
	for _, c := range []struct{ old, next, want string }{
		{"a.example", "b.example", "[{true b.example []} {false a.example []}]"},
		{"*.pay.example", "api.pay.example", "[{false *.pay.example [api.pay.example]}]"},
		{"*.eu.pay.example b.example", "*.pay.example b.example", "[{true *.pay.example [*.eu.pay.example]}]"},
		{"*.pay.example", "*.pay.example api.pay.example", "[]"},
	} {
		if got := fmt.Sprint(CompareLookups(rules(c.old), rules(c.next))); got != c.want {
			t.Errorf("from %q to %q: got %s, want %s", c.old, c.next, got, c.want)
		}
	}
}
