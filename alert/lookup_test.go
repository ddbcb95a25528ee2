package alert

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestLookupUnderDenyRule(t *testing.T) {
	web := &identity.Workload{Namespace: "shop", Name: "web-1", Service: identity.Service{Namespace: "shop", Name: "web"}}
	for rule, advice := range map[string]string{"": "bulkhead allow shop/web api.pay.example lookup", "fence egress[0]": "edit the rule fence egress[0]"} {
		a := Lookup{Workload: web, Name: "api.pay.example", Policy: "shop/web-lookups", Rule: rule, Stopped: true}.Alert("node")
		commands := a.currentCommands()
		if a.Server.Name != "api.pay.example" || !strings.Contains(a.Advice, advice) || (len(commands) == 0) != (rule != "") {
			t.Errorf("rule %q: got the name %q, the advice %q and the commands %q", rule, a.Server.Name, a.Advice, commands)
		}
	}
}
