package permit

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestCallOfResolverIncludesItsPods(t *testing.T) {
	const closed = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: p, namespace: shop}\n" +
		"spec: {podSelector: {}, policyTypes: [Egress]}\n"
	client, service, pod := modeltest.Workload("shop/a"), netip.MustParseAddr("10.96.0.10"), netip.MustParseAddr("198.51.100.1")
	ix := identity.NewIndex("n1")
	ix.Upsert(client)
	ix.Upsert(identity.Workload{ID: "dns", Namespace: "infra", Name: "dns-1", Service: identity.Service{Namespace: "infra", Name: "dns"},
		Labels: identity.Labels{"app": "dns"}, Addrs: []netip.Addr{pod}, Source: identity.SourceKube})
	ix.SetResolvers([]netip.Addr{service})
	ix.SetServices([]identity.KubeService{{Namespace: "infra", Name: "dns", Selector: identity.Labels{"app": "dns"}, Addrs: []netip.Addr{service},
		Ports: []identity.ServicePort{{Protocol: identity.UDP, Port: 53, Target: 5353}}}})
	v := ix.View()

	w := New(Options{View: v, Set: modeltest.Set(t, closed)})
	call := Call{Client: End{Workload: v.Workload(client.ID)}, Server: End{Peer: policy.Peer{Network: policy.NetworkDNS}},
		Protocol: identity.UDP, Port: 53, Explicit: true}
	direct := policy.Connection{Client: v.Peer(client.Addrs[0]), Server: v.Peer(pod), Protocol: identity.UDP, Port: 5353}
	for _, step := range []struct {
		write func(...Call) error
		want  policy.Verdict
	}{{w.Deny, policy.Deny}, {w.Allow, policy.Allow}} {
		err := step.write(call)
		if got := w.Result().Evaluate(v, direct).Verdict; err != nil || got != step.want {
			t.Errorf("got %v, %v; want %v", got, err, step.want)
		}
	}
}
