package kubesync_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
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

func TestOnlyTheElectedDaemonReportsTypos(t *testing.T) {
	t.Parallel()
	var server livetest.Server
	var electable atomic.Bool
	var events atomic.Int32
	server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/shop/events") {
			if events.Add(1); !electable.Load() {
				t.Error("got an Event from a daemon that is not elected")
			}
		}
		refuses := strings.Contains(r.URL.Path, "/leases") && !electable.Load()
		if refuses {
			livetest.Fail(w, http.StatusConflict, "refused by the test")
		}
		return refuses
	})
	server.Apply(t, nodetest.Pod("shop", "worker", 2))
	server.Apply(t, "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: typo, namespace: shop}, "+
		"spec: {podSelector: {matchLabels: {app: workr}}}}")
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	wait.Until(t, "a finding", func() (any, bool) { return n.Kubernetes.Status(), len(n.Kubernetes.LintWarnings()) > 0 })

	electable.Store(true)
	wait.Until(t, "the election", func() (any, bool) { return n.Kubernetes.Status(), n.Kubernetes.Leading() })
	wait.Until(t, "one Event", func() (any, bool) { return events.Load(), events.Load() == 1 })
}
