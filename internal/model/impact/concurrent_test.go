package impact

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// admitting returns a set in which shop/db admits shop/web by each of some rules, which name only their ports.
func admitting(t *testing.T, rules ...string) *policy.Set {
	var list []string
	for _, r := range rules {
		list = append(list, "{from: [{podSelector: {matchLabels: {app: web}}}], "+r+"}")
	}
	return modeltest.Set(t, "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db, namespace: shop}\n"+
		"spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: ["+strings.Join(list, ", ")+"]}\n")
}

func webAndDB() *identity.View {
	ix := identity.NewIndex("n1")
	ix.Upsert(modeltest.Workload("shop/web"))
	ix.Upsert(modeltest.Workload("shop/db"))
	return ix.View()
}

const port80, port81 = "ports: [{port: 80}]", "ports: [{port: 81}]"

func TestCommandsRepeatADifference(t *testing.T) {
	always := func(command.Call) bool { return true }
	for _, c := range []struct{ after, want string }{
		{port80, ""},
		{port81, "bulkhead deny shop/web shop/db TCP/80; bulkhead allow shop/web shop/db TCP/81"},
		{"ports: [{port: 80, endPort: 90}]", "bulkhead allow shop/web shop/db TCP/81-90"},
		{"ports: []", ""}, // no call names every protocol
	} {
		var lines []string
		for _, a := range Commands(webAndDB(), admitting(t, port80), admitting(t, c.after), always) {
			if lines = append(lines, a.Command); !strings.HasPrefix(a.Command, "bulkhead "+string(a.Purpose)) || len(a.Calls) != 1 {
				t.Errorf("got %+v, want its purpose and its call", a)
			}
		}
		if got := strings.Join(lines, "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.after, got, c.want)
		}
	}
}

func TestMergeKeepsGainsAndLosses(t *testing.T) {
	base, changed := admitting(t, port80), admitting(t, port81)
	for _, c := range []struct {
		merged []string
		want   bool
	}{
		{[]string{port81}, true},
		{[]string{port81, "ports: [{port: 82}]"}, true},
		{[]string{port80, port81}, false},
		{nil, false},
	} {
		if got := Keeps(webAndDB(), base, changed, admitting(t, c.merged...)); got != c.want {
			t.Errorf("%q: got %t, want %t", c.merged, got, c.want)
		}
	}
}
