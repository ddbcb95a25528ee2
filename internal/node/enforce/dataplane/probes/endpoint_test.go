package probes

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
)

type namedWorkload struct{ monitor.Workload }

func (namedWorkload) String() string { return "shop/web" }

func TestEndpointRejectsTracesWithoutRules(t *testing.T) {
	e := New(monitor.Scope{Workload: namedWorkload{}}, &Tracer{})
	check := func(when string) {
		t.Helper()
		for _, err := range []error{e.Send(nil, firewall.Probe{}, nil), e.Expect(Expected{})} {
			if err == nil || !strings.Contains(err.Error(), "workload shop/web has no rules") {
				t.Errorf("%s: got %v, want an error about missing rules", when, err)
			}
		}
	}
	check("before the first rules")
	e.Applied(&firewall.Namespace{})
	e.Stop(true)
	check("after Stop")
}
