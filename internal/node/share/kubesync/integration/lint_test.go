package kubesync_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestControllerWithoutReplicasIsNoTypo(t *testing.T) {
	t.Parallel()
	const (
		deployment = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: workers, namespace: shop}, " +
			"spec: {replicas: 0, template: {metadata: {labels: {app: workers}}}}}"
		policy = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: shop}, spec: {%s}}"
	)
	var server livetest.Server
	server.Apply(t, nodetest.Pod("shop", "worker", 2)+"\n---\n"+deployment)
	for name, spec := range map[string]string{
		"subject":   "podSelector: {matchLabels: {app: workers}}",
		"peer":      "podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {app: workers}}}]}]",
		"exclusion": "podSelector: {matchExpressions: [{key: app, operator: NotIn, values: [workers]}]}",
		"typo":      "podSelector: {matchLabels: {app: workr}}",
	} {
		server.Apply(t, fmt.Sprintf(policy, name, spec))
	}
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))

	var warnings []string
	wait.For(t, "a finding", func() error {
		if warnings = n.Kubernetes.LintWarnings(); len(warnings) == 0 {
			return fmt.Errorf("got none in %+v", n.Kubernetes.Status())
		}
		return nil
	})
	if len(warnings) != 1 || !strings.Contains(warnings[0], "shop/typo") {
		t.Errorf("got the warnings %q, want only the one about shop/typo", warnings)
	}
}
