package protect

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

func TestQuotedAdvice(t *testing.T) {
	stored := func(name string) string { return strings.Replace(name, "shop/", "default/shop-", 1) }
	const web = "default/shop-web"
	want := []advice.Advice{
		{
			Command: "bulkhead allow shop/web 10.0.0.0/8 UDP/100-200", Purpose: advice.Allow,
			Calls: []advice.Call{{Client: web, Server: "10.0.0.0/8", Protocol: "UDP", Port: 100, EndPort: 200}},
		},
		{
			Command: "bulkhead deny shop/web '*.example' lookup", Purpose: advice.Deny,
			Calls: []advice.Call{{Client: web, Server: "*.example", Protocol: "lookup"}},
		},
		{Command: "bulkhead protect shop/web --close-node", Purpose: advice.Protect, Services: []string{web}},
	}
	commands := []string{want[0].Command, want[1].Command, "bulkhead allow shop/web a.example TCP/PORT", want[2].Command}

	if diff := cmp.Diff(want, quotedAdvice(commands, stored)); diff != "" {
		t.Errorf("the advice differs (-want +got):\n%s", diff)
	}
}
