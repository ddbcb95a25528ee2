package flow

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestScheduledPorts(t *testing.T) {
	service := identity.Service{Namespace: "default", Name: "store-cache"}
	nomad := identity.Labels{"com.hashicorp.nomad.task_group_name": "cache"}
	dynamic := identity.HostPort{Protocol: identity.TCP, Port: 21357, Target: 21357}
	mapped := identity.HostPort{Protocol: identity.TCP, Port: 24680, Target: 27017}
	for name, tt := range map[string]struct {
		labels  identity.Labels
		ports   []identity.HostPort
		port    uint16
		servers int
		want    bool
	}{
		"dynamic":                 {nomad, []identity.HostPort{dynamic}, 21357, 1, true},
		"of a former allocation":  {nomad, []identity.HostPort{dynamic}, 30246, 1, true},
		"mapped to a fixed port":  {nomad, []identity.HostPort{dynamic, mapped}, 27017, 1, false},
		"only mapped ports":       {nomad, []identity.HostPort{mapped}, 21357, 1, false},
		"used by two allocations": {nomad, []identity.HostPort{dynamic}, 21357, 2, false},
		"outside of the range":    {nomad, []identity.HostPort{dynamic}, 8080, 1, false},
		"published by Docker":     {nil, []identity.HostPort{dynamic}, 21357, 1, false},
	} {
		e := &Edge{}
		e.Server.Service = service
		e.Protocol = identity.TCP
		e.Port = tt.port
		e.Servers.Items = slices.Grow(e.Servers.Items, tt.servers)[:tt.servers]
		view := &identity.View{Workloads: []*identity.Workload{{Service: service, Labels: tt.labels, HostPorts: tt.ports}}}
		if got := len(scheduledPorts([]*Edge{e}, view)) > 0; got != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
