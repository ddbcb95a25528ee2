package alerting

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
)

func TestOnlyCallsWithinAProbeAreSilent(t *testing.T) {
	probe := identity.Peer{Kind: identity.Pod, Workload: &identity.Workload{Namespace: resolve.ProbePrefix + "x7k2p", NamespaceLabels: identity.Labels{resolve.ProbeLabel: "true"}}}
	other := identity.Peer{Kind: identity.Pod, Workload: &identity.Workload{Namespace: "shop"}}
	labeled := identity.Peer{Kind: identity.Pod, Workload: &identity.Workload{Namespace: "shop", NamespaceLabels: probe.Workload.NamespaceLabels}}
	world, node, service := identity.Peer{}, identity.Peer{Kind: identity.Network}, identity.Peer{Kind: identity.VIP}
	dns := flow.Record{Port: identity.DNSPort}
	for name, tt := range map[string]struct {
		c      alert.Case
		silent bool
	}{
		"between its pods":       {alert.Case{Client: probe, Server: probe}, true},
		"from another node":      {alert.Case{Client: node, Server: probe}, true},
		"to its Service":         {alert.Case{Client: probe, Server: service, Backends: []identity.Backend{{Workload: probe.Workload}}}, true},
		"to the cluster's DNS":   {alert.Case{Client: probe, Server: other, Record: dns}, true},
		"to DNS outside":         {alert.Case{Client: probe, Server: world, Record: dns}, false},
		"DNS of another pod":     {alert.Case{Client: other, Server: other, Record: dns}, false},
		"to another Service":     {alert.Case{Client: probe, Server: service, Backends: []identity.Backend{{Workload: probe.Workload}, {Workload: other.Workload}}}, false},
		"to another namespace":   {alert.Case{Client: probe, Server: other}, false},
		"from another namespace": {alert.Case{Client: other, Server: probe}, false},
		"to a node":              {alert.Case{Client: probe, Server: node}, false},
		"with only the label":    {alert.Case{Client: labeled, Server: labeled}, false},
		"from outside":           {alert.Case{Client: world, Server: probe}, false},
	} {
		if got := isProbeCall(&tt.c); got != tt.silent {
			t.Errorf("%s: silent = %v", name, got)
		}
	}
}
