package permit

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestCallOfAPIServerIncludesAgents(t *testing.T) {
	const closed = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: p, namespace: NS}\n" +
		"spec: {podSelector: {}, policyTypes: [Ingress, Egress]}\n"
	for _, isolated := range [][]string{{"shop"}, {"shop", "kube-system"}} {
		ix := identity.NewIndex("n1")
		hook, agent := modeltest.Workload("shop/a"), netip.MustParseAddr("198.51.100.1")
		ix.Upsert(hook)
		ix.Upsert(identity.Workload{ID: "agent", Namespace: "kube-system", Name: "agent-1", Service: identity.Service{Namespace: "kube-system", Name: "agent"},
			Labels: identity.Labels{"k8s-app": "konnectivity-agent"}, Addrs: []netip.Addr{agent}, Source: identity.SourceKube})
		ix.SetServices([]identity.KubeService{{Namespace: "default", Name: "kubernetes",
			Endpoints: []identity.Endpoint{{Addr: netip.MustParseAddr("192.0.2.1"), Protocol: identity.TCP, Port: 443}}}})
		v := ix.View()
		var texts []string
		for _, namespace := range isolated {
			texts = append(texts, strings.Replace(closed, "NS", namespace, 1))
		}

		w := New(Options{View: v, Set: modeltest.Set(t, strings.Join(texts, "---\n"))})
		call := Call{Client: End{Peer: policy.Peer{APIServer: true}}, Server: End{Workload: v.Workload(hook.ID)},
			Protocol: identity.TCP, Port: 9443, Explicit: true, Ahead: true}
		fromAgent := policy.Connection{Client: v.Peer(agent), Server: v.Peer(hook.Addrs[0]), Protocol: identity.TCP, Port: 9443}

		err := w.Allow(call)
		edits, _ := w.Edits()
		edited := map[string]bool{}
		for _, e := range edits {
			edited[e.Key.Namespace] = true
		}
		if got := w.Result().Evaluate(v, fromAgent).Verdict; err != nil || got != policy.Allow || len(edited) != len(isolated) {
			t.Errorf("%s: got %v, %v with edits in %v; want allow, and edits in each isolated namespace", isolated, got, err, edited)
		}
		if !strings.Contains(strings.Join(w.Notes(), "\n"), "can call through kube-system/agent") {
			t.Errorf("%s: got the notes %q, want one about the agent", isolated, w.Notes())
		}

		err = w.Deny(call)
		if got := w.Result().Evaluate(v, fromAgent).Verdict; err != nil || got != policy.Deny {
			t.Errorf("%s: got %v, %v after the denial, want deny", isolated, got, err)
		}
	}
}
