package dataplane

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
)

func TestLimitationWarning(t *testing.T) {
	unguarded := firewall.Limitation{Text: "program on veth1", Cause: "program"}
	machine := firewall.Limitation{Text: "machine", Cause: "machine", Machine: true}
	for _, tt := range []struct {
		list []firewall.Limitation
		want api.Warning
	}{
		{nil, api.Warning{}},
		{[]firewall.Limitation{unguarded},
			api.Warning{Text: "shop/a: program on veth1", Kind: api.WarningInterface, Workload: "shop/a", Reason: "program"}},
		{[]firewall.Limitation{unguarded, machine},
			api.Warning{Text: "shop/a: program on veth1; machine", Kind: api.WarningMachine, Workload: "shop/a", Reason: "program; machine"}},
		{[]firewall.Limitation{{Text: "standby"}, unguarded}, api.Warning{Text: "shop/a: standby; program on veth1"}},
	} {
		if got := limitationWarning("shop/a", tt.list); got != tt.want {
			t.Errorf("got %+v, want %+v", got, tt.want)
		}
	}
}
