package changecmd

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func TestHandoverSeparatesCallsFromPolicies(t *testing.T) {
	document := func(name string) string {
		return "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: " + name + ", namespace: shop}\nspec: {podSelector: {}}\n"
	}
	call := api.Connection{Client: "shop/web", Server: "api.pay.example", Protocol: "TCP", Port: 443}
	missing := api.Patch{
		Edits:    []api.PolicyText{{After: document("web-calls")}, {After: document("db-calls")}},
		Stranded: []api.StrandedCall{{Connection: call, Service: "shop/web", Rule: api.RuleWider}},
	}
	report := func(p api.Patch, output string) (stdout, stderr string, fails bool) {
		var out, messages bytes.Buffer
		env := cli.NewEnv(strings.NewReader(""), &out, &messages)
		env.Output = output
		err := (&app{env}).reportHandover(p)
		return out.String(), messages.String(), err != nil
	}

	for name, c := range map[string]struct {
		patch          api.Patch
		stdout, stderr string
		fails          bool
	}{
		"missing rules": {missing, document("web-calls") + "---\n" + document("db-calls"),
			"shop/web → api.pay.example TCP/443 would be denied at shop/web; its new rule is wider", true},
		"a missing node": {api.Patch{Obstacles: []string{"calls may be missing"}}, "", "calls may be missing", true},
		"nothing":        {api.Patch{}, "", "allow every learned call", false},
	} {
		stdout, stderr, fails := report(c.patch, "table")
		if stdout != c.stdout || !strings.Contains(stderr, c.stderr) || fails != c.fails || fails == strings.Contains(stderr, "allow every") {
			t.Errorf("%s: got %q, the messages %q and failure %t; want %q, %q and %t", name, stdout, stderr, fails, c.stdout, c.stderr, c.fails)
		}
	}

	var got handover
	stdout, _, fails := report(missing, "json")
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || !fails || len(got.Policies) != 2 || len(got.Calls) != 1 || got.Calls[0] != missing.Stranded[0] {
		t.Errorf("got %s with failure %t and error %v, want the call, both policies and a failure", stdout, fails, err)
	}
}
