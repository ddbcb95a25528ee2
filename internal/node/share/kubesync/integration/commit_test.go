package kubesync_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// syncedPolicy returns a policy with a rule for each port, as a controller has written it.
func syncedPolicy(manager, name string, ports ...int) string {
	var rules []string
	for _, port := range ports {
		rules = append(rules, fmt.Sprintf("{ports: [{port: %d}]}", port))
	}
	return fmt.Sprintf(`apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata:
  name: %s
  namespace: shop
  labels: {argocd.argoproj.io/instance: shop, kustomize.toolkit.fluxcd.io/name: shop}
  managedFields: [{manager: %s, time: "2026-01-01T00:00:00Z"}]
spec: {podSelector: {}, ingress: [%s]}`, name, manager, strings.Join(rules, ", "))
}

func TestSplitOfAControllerAppliesAsAWhole(t *testing.T) {
	const shortPause, commitPause = 200 * time.Millisecond, 2 * time.Second
	for _, manager := range []string{"argocd-controller", "kustomize-controller"} {
		t.Run(manager, func(t *testing.T) {
			t.Parallel()
			var server livetest.Server
			n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
			active := func() string {
				var list []string
				for ref, p := range n.Desired.Snapshot().Policies.ByRef {
					list = append(list, fmt.Sprint(ref.Name, ":", len(p.Spec.Ingress)))
				}
				slices.Sort(list)
				return strings.Join(list, " ")
			}
			await := func(want string) {
				t.Helper()
				wait.Until(t, want, func() (any, bool) { got := active(); return got, got == want })
			}

			// Objects from a list do not wait, so the watch must be open before the split.
			wait.Until(t, "the first lists", func() (any, bool) { return n.Kubernetes.Status(), n.Kubernetes.Synced() })
			server.Apply(t, syncedPolicy(manager, "a", 80, 81, 82))
			await("a:3")

			begin := time.Now()
			server.Apply(t, syncedPolicy(manager, "a", 80, 81))
			time.Sleep(shortPause)
			if got := active(); got != "a:3" && time.Since(begin) < commitPause {
				t.Errorf("got the rules %s between the writes, want a:3", got)
			}

			// A user's policy does not end the wait.
			server.Apply(t, syncedPolicy("kubectl", "u", 90))
			wait.Until(t, "the user's policy", func() (any, bool) { got := active(); return got, strings.Contains(got, "u:1") })
			if got := active(); got != "a:3 u:1" && time.Since(begin) < commitPause {
				t.Errorf("got the rules %s after a user's write, want a:3 u:1", got)
			}

			server.Apply(t, syncedPolicy(manager, "b", 82))
			await("a:2 b:1 u:1")
		})
	}
}
