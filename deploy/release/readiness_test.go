//go:build e2e

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

const startupTaint = "bulkhead.dev/not-ready"

// installOnDifficultNodes installs the chart on two tainted nodes whose CNI directories belong to another user. At
// first, the plugin cannot be copied to node1.
func installOnDifficultNodes(t *testing.T, chart string) {
	t.Helper()
	nodes(t, `chown -R 990 /opt/cni/bin /etc/cni/net.d; [ $(hostname) = node2 ] || mkdir /opt/cni/bin/bulkhead-cni`)
	kubectl("", "taint", "node", "--all", startupTaint+":NoSchedule", "other:PreferNoSchedule")
	kubectl(adminDefinition, "apply", "-f", "-")
	if out, err := cluster("helm", "install", "bulkhead", chart, "--namespace", Namespace, "--set", "config.onDeny=Reject,startupTaint="+startupTaint); err != nil {
		t.Fatal(out)
	}
	kubectl(shop+fmt.Sprintf(pod, "early", "sleep 1d", "node1"), "apply", "-f", "-")
	taints := func(node string) string {
		return kubectl("", "get", "node", node, "-o", "jsonpath={.spec.taints[*].key}")
	}
	wait.Until(t, "node2 without the startup taint", func() (any, bool) {
		got := taints("node2")
		return got, got == "other"
	})
	checkTaintPermission(t)
	checkUnchained(t, "write /opt/cni/bin/bulkhead-cni")
	if got := taints("node1"); !strings.Contains(got, startupTaint) {
		t.Errorf("the unprotected node has the taints %q", got)
	}
	nodes(t, `[ $(hostname) = node2 ] || rmdir /opt/cni/bin/bulkhead-cni`)
	wait.Until(t, "node1 without the startup taint", func() (any, bool) {
		got := taints("node1")
		return got, got == "other"
	})
	wait.Text(t, "an alert for the pod that started unprotected", "shop/early ran without rules", func() string {
		return onDaemon("alerts", "-o", "json")
	})
	awaitRollout(t)
	if out := onDaemon("doctor"); strings.Contains(out, "exit code") {
		t.Errorf("on a protected node: %s", out)
	}
}

// awaitRollout waits until all pods are updated and available, which is also what Helm 4 waits for.
func awaitRollout(t *testing.T) {
	t.Helper()
	for _, name := range []string{"bulkhead", "bulkhead-holder"} {
		if out := kubectl("", "-n", Namespace, "rollout", "status", "daemonset/"+name, "--timeout=120s"); !strings.Contains(out, "successfully") {
			t.Fatal(out)
		}
	}
}

// daemonField returns a field of node1's daemon pod.
func daemonField(path string) string {
	return kubectl("", "-n", Namespace, "get", "pod", "-l", "app.kubernetes.io/component=daemon", "--field-selector", "spec.nodeName=node1", "-o", "jsonpath={.items[0]"+path+"}")
}

// onDaemon runs the bulkhead command on node1.
func onDaemon(args ...string) string {
	return kubectl("", append([]string{"-n", Namespace, "exec", daemonField(".metadata.name"), "-c", "bulkheadd", "--", "bulkhead"}, args...)...)
}

// checkUnchained verifies that every health signal of node1 reports the missing plugin.
func checkUnchained(t *testing.T, cause string) {
	t.Helper()
	wait.Text(t, "an Event on the node", cause, func() string {
		return kubectl("", "get", "events", "--field-selector", "reason=NodeNotProtected,involvedObject.name=node1")
	})
	metrics, _ := cluster("busybox", "wget", "-Y", "off", "-qO-", "http://127.0.0.1:10270/metrics")
	doctor := onDaemon("doctor")
	for _, signal := range []struct{ name, got, want string }{
		{"readiness", daemonField(`.status.conditions[?(@.type=="Ready")].status`), "False"},
		{"status", onDaemon("status"), cause},
		{"doctor", doctor, cause},
		{"doctor", doctor, "exit code 1"},
		{"metrics", metrics, "\nbulkhead_cni_chained 0\n"},
	} {
		if !strings.Contains(signal.got, signal.want) {
			t.Errorf("%s: no %q in %s", signal.name, signal.want, signal.got)
		}
	}
}

// checkTaintPermission verifies that the daemon of node1 can change nothing but the startup taint of node1.
func checkTaintPermission(t *testing.T) {
	t.Helper()
	if strings.Contains(kubectl("", "get", "--raw", "/version"), `"minor": "2`) {
		return // admission policies need Kubernetes 1.30
	}
	token := strings.TrimSpace(kubectl("", "-n", Namespace, "create", "token", "bulkhead", "--bound-object-kind", "Pod", "--bound-object-name", daemonField(".metadata.name")))
	const remove = `"spec":{"taints":[{"key":"other","effect":"PreferNoSchedule"}]`
	for _, tt := range []struct{ node, patch, want string }{
		{"node2", `{` + remove + `}}`, "only the node on which it runs"},
		{"node1", `{` + remove + `}}`, "patched"},
		{"node1", `{"spec":{"taints":[]}}`, "may only remove"},
		{"node1", `{` + remove + `,"unschedulable":true}}`, "may only remove"},
		{"node1", `{` + remove + `},"metadata":{"labels":{"a":"b"}}}`, "may only remove"},
	} {
		if got := kubectl("", "--token", token, "patch", "node", tt.node, "--dry-run=server", "--type=merge", "-p", tt.patch); !strings.Contains(got, tt.want) {
			t.Errorf("patch %s with %s: want %q, got %s", tt.node, tt.patch, tt.want, got)
		}
	}
}

// adminDefinition makes the API group serve only v1alpha1, as Calico does.
const adminDefinition = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: adminnetworkpolicies.policy.networking.k8s.io
  annotations: {api-approved.kubernetes.io: "unapproved, for a test"}
spec:
  group: policy.networking.k8s.io
  scope: Cluster
  names: {kind: AdminNetworkPolicy, plural: adminnetworkpolicies}
  versions:
  - {name: v1alpha1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

// checkAdminNetworkPolicy verifies that an AdminNetworkPolicy overrides the NetworkPolicy of web while it exists.
func checkAdminNetworkPolicy(t *testing.T, web string) {
	t.Helper()
	const policy = `
apiVersion: policy.networking.k8s.io/v1alpha1
kind: AdminNetworkPolicy
metadata: {name: early}
spec:
  priority: 1
  subject: {namespaces: {}}
  ingress: [{action: Allow, from: [{pods: {namespaceSelector: {}, podSelector: {matchLabels: {app: early}}}}]}]
`
	reply := func() string {
		return kubectl("", "-n", "shop", "exec", "early", "--", "/bin/sh", "-c", "echo hello | nc -w 1 "+web+" 80")
	}
	kubectl(policy, "apply", "-f", "-")
	wait.Text(t, "the AdminNetworkPolicy", "hello", reply)
	kubectl(policy, "delete", "-f", "-")
	wait.Until(t, "the end of the AdminNetworkPolicy", func() (any, bool) {
		got := reply()
		return got, !strings.Contains(got, "hello")
	})
}
