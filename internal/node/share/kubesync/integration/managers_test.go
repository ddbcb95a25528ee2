package kubesync_test

import (
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestPolicyIsReadWithItsManagers(t *testing.T) {
	server := &livetest.Server{}
	url := server.Start(t, nil)
	server.Apply(t, `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop, managedFields: [{manager: argocd-controller}]}
spec: {podSelector: {}}
---
apiVersion: bulkhead.dev/v1alpha1
kind: GlobalPolicy
metadata: {name: all, managedFields: [{manager: argocd-controller}]}
spec: {namespaceSelector: {}, podSelector: {}, policyTypes: [Ingress]}
`)
	n, stop := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, url))
	defer stop()

	policies := func() []*policy.Policy { return n.Desired.Snapshot().Policies.Set.Policies() }
	wait.Until(t, "both policies", func() (any, bool) { return policies(), len(policies()) == 2 })
	for _, p := range policies() {
		var known gitops.Object
		if err := yaml.Unmarshal([]byte(p.Text), &known); err != nil {
			t.Fatal(err)
		}
		live, err := n.Kubernetes.WithManagers(t.Context(), &known)
		if err != nil || (gitops.Edit{Before: live}).Manager() != "Argo CD" {
			t.Errorf("%s: got %+v and the error %v, want a policy of Argo CD", p.Key(), live, err)
		}
	}
}
