//go:build e2e

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// shop allows only the pod friend to call the echo server web. The clients record the replies that they receive.
const shop = `
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web, namespace: shop}
spec: {podSelector: {matchLabels: {app: web}}, ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}]}]}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {selector: {app: web}, ports: [{port: 80}]}
`

// pod runs a shell of busybox, whose commands are built in, on a node.
const pod = `
---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: shop, labels: {app: %[1]s}}
spec:
  nodeName: %[3]s
  terminationGracePeriodSeconds: 0
  containers: [{name: a, image: "localhost/pause:1", command: [/bin/sh, -c, '%[2]s']}]
`

// TestLife installs, upgrades and removes the chart on two real nodes, as in docs/guides/kubernetes.md. The upgrade must
// not break an allowed connection or pass a denied one, the nodes must share learned edges, and the removal must restore
// the nodes and the API.
func TestLife(t *testing.T) {
	t.Parallel()
	built := t.TempDir()
	if err := build("../..", runtime.GOARCH, built); err != nil {
		t.Fatal(err)
	}
	kubectl("", "delete", "clusterrole,clusterrolebinding", "bulkhead-cleanup", "--ignore-not-found") // helm uninstall keeps them
	before, clean := traces(t), nodes(t, onNode)
	installFromRegistry(t, built)
	chart := load(t, built, "v0.0.1")
	for _, args := range [][]string{{"install", "bulkhead", chart, "--create-namespace"}, {"uninstall", "bulkhead"}} {
		if out, err := cluster("helm", append(args, "--namespace", Namespace)...); err != nil {
			t.Fatal(out)
		}
	}
	awaitRemoval(t, "an installation that is taken back at once leaves nothing on the nodes", clean)
	removeBackwards(t, chart, clean)
	installOnDifficultNodes(t, chart)
	wait.Until(t, "bulkhead-cni in both chains", func() (any, bool) {
		got := nodes(t, "cat /etc/cni/net.d/*.conflist")
		return got, strings.Count(got, "bulkhead-cni") == 2
	})

	kubectl(shop+fmt.Sprintf(pod, "web", "nc -ll -p 80 -e cat", "node1"), "apply", "-f", "-")
	t.Cleanup(func() { kubectl("", "delete", "namespace", "shop") })
	kubectl("", "-n", "shop", "wait", "--for=condition=Ready", "pod", "web", "--timeout=60s")
	web := kubectl("", "-n", "shop", "get", "pod", "web", "-o", "jsonpath={.status.podIP}")
	kubectl(fmt.Sprintf(pod, "friend", "while sleep .05; do date; done | nc "+web+" 80 >/tmp/got; sleep 1d", "node2")+
		fmt.Sprintf(pod, "bad", "while sleep .01; do echo let through | nc -w 1 "+web+" 80 >>/tmp/got; echo >>/tmp/tries; done", "node1"), "apply", "-f", "-")
	kubectl("", "-n", "shop", "wait", "--for=condition=Ready", "pod", "--all", "--timeout=60s")
	lines := func(pod, file string) (n int) {
		out := kubectl("", "-n", "shop", "exec", pod, "--", "/bin/sh", "-c", "wc -l </tmp/"+file)
		if _, err := fmt.Sscan(out, &n); err != nil {
			t.Fatalf("%s in %s: %s", file, pod, out)
		}
		return n
	}
	lives := func(when string) {
		t.Helper()
		earlier := lines("friend", "got")
		wait.Until(t, when+", the friend's connection goes on", func() (any, bool) {
			got := lines("friend", "got")
			return got, got > earlier
		})
	}
	works := func(when string) {
		t.Helper()
		lives(when)
		tries := lines("bad", "tries")
		wait.Until(t, when+", the other one tries", func() (any, bool) {
			got := lines("bad", "tries")
			return got, got > tries
		})
		if n := lines("bad", "got"); n > 0 {
			t.Errorf("%s, %d denied connections came through", when, n)
		}
	}
	works("after the installation")
	checkAdminNetworkPolicy(t, web)

	tries := lines("bad", "tries")
	chart = load(t, built, "v0.0.2")
	if out, err := cluster("helm", "upgrade", "bulkhead", chart, "--namespace", Namespace, "--reuse-values", "--wait"); err != nil {
		t.Fatal(out)
	}
	awaitRollout(t)
	works("after the upgrade")
	t.Logf("%d denied connections tried during the upgrade", lines("bad", "tries")-tries)
	if logs := kubectl("", "-n", Namespace, "logs", "-l", "app.kubernetes.io/component=holder", "-c", "holder", "--ignore-errors"); strings.Count(logs, "waiting for the previous holder") != 2 {
		t.Errorf("the new holders did not take over the sockets: %s", logs)
	}
	if image := kubectl("", "-n", Namespace, "get", "pod", "-l", "app.kubernetes.io/component=daemon", "-o", "jsonpath={..image}"); !strings.Contains(image, ":v0.0.2") {
		t.Errorf("after the upgrade the daemon is %s", image)
	}
	wait.Until(t, "an edge of the second node in every daemon's graph", func() (any, bool) {
		daemons := strings.Fields(kubectl("", "-n", Namespace, "get", "pod", "-l", "app.kubernetes.io/component=daemon", "-o", "name"))
		for _, daemon := range daemons {
			graph := kubectl("", "-n", Namespace, "exec", "-i", daemon, "-c", "bulkheadd", "--", "bulkhead", "graph")
			if !strings.Contains(graph, "shop/friend (1 workload, enforce)\n  → shop/web TCP/80") {
				return daemon + ": " + graph, false
			}
		}
		return daemons, len(daemons) == 2
	})

	// A pod that starts while its node's daemon is replaced waits, and no kubelet has to try again.
	kubectl("", "-n", Namespace, "delete", "pod", "-l", "app.kubernetes.io/component=daemon", "--wait=false")
	kubectl(fmt.Sprintf(pod, "late", "sleep 1d", "node1"), "apply", "-f", "-")
	if out := kubectl("", "-n", "shop", "wait", "--for=condition=Ready", "pod", "late", "--timeout=60s"); !strings.Contains(out, "condition met") {
		t.Error(out)
	}
	if events := kubectl("", "-n", "shop", "get", "events", "--field-selector", "reason=FailedCreatePodSandBox"); !strings.Contains(events, "No resources") {
		t.Errorf("while the daemon was replaced: %s", events)
	}

	kubectl(sealed, "apply", "-f", "-")
	awaitEnforced(t, "True ModeEnforce")

	// The removal comes when an upgrade is stuck, so that one node has no daemon at all.
	if out, err := cluster("helm", "upgrade", "bulkhead", chart, "--namespace", Namespace, "--reuse-values", "--set", "image.tag=none,image.pullPolicy=Never"); err != nil {
		t.Error(out)
	}
	wait.Text(t, "a daemon without its image", "ErrImageNeverPull", func() string {
		return kubectl("", "-n", Namespace, "get", "pod", "-l", "app.kubernetes.io/component=daemon")
	})
	if out, err := cluster("helm", "uninstall", "bulkhead", "--namespace", Namespace); err != nil {
		t.Error(out)
	}
	awaitEnforced(t, "False Removed")
	for _, args := range []string{
		"kubectl delete crd policies.bulkhead.dev globalpolicies.bulkhead.dev addressgroups.bulkhead.dev",
		"kubectl delete clusterrole,clusterrolebinding bulkhead-cleanup",
		"kubectl delete namespace " + Namespace,
	} {
		words := strings.Fields(args)
		if out, err := cluster(words[0], words[1:]...); err != nil {
			t.Errorf("%s: %s", args, out)
		}
	}
	wait.Until(t, "the policy's end", func() (any, bool) {
		got := lines("bad", "got")
		return got, got > 0
	})
	lives("after the removal")
	if os.Getenv("KUBE_RUNTIME") == "crio" { // CRI-O calls the plugin for DEL until all pods that it set up have ended
		kubectl("", "-n", "shop", "delete", "pod", "--all")
	}
	wait.For(t, "the state before the installation", func() error { // kubelet removes the directories of ended pods later
		if after := traces(t); after != before {
			return fmt.Errorf("before: %s\nnow: %s", before, after)
		}
		return nil
	})
}

// sealed is a native policy that changes no verdict of the test.
const sealed = `
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: sealed, namespace: shop}
spec: {podSelector: {matchLabels: {app: late}}, policyTypes: [Ingress]}
`

// awaitEnforced waits for the status and the reason of the condition Enforced of the policy sealed.
func awaitEnforced(t *testing.T, want string) {
	t.Helper()
	wait.Text(t, "the condition Enforced", want, func() string {
		return kubectl("", "-n", "shop", "get", "bhp", "sealed", "-o",
			`jsonpath={range .status.conditions[?(@.type=="Enforced")]}{.status} {.reason}{end}`)
	})
}

// removeBackwards installs the chart, and deletes its objects in the worst order: the permissions, the holders, and once
// those have ended, the daemons.
func removeBackwards(t *testing.T, chart, clean string) {
	t.Helper()
	for _, args := range []string{
		"helm install bulkhead " + chart,
		"kubectl rollout status daemonset/bulkhead --timeout=120s",
		"kubectl rollout status daemonset/bulkhead-holder --timeout=120s",
		"kubectl delete clusterrolebinding,rolebinding,serviceaccount -l app.kubernetes.io/name=bulkhead",
		"kubectl delete daemonset bulkhead-holder --cascade=foreground",
		"kubectl delete daemonset bulkhead",
		"helm uninstall bulkhead",
	} {
		words := strings.Fields(args + " --namespace " + Namespace)
		if out, err := cluster(words[0], words[1:]...); err != nil {
			t.Fatalf("%s: %s", args, out)
		}
	}
	awaitRemoval(t, "a removal that begins with the permissions and the holders leaves nothing on the nodes", clean)
}

// awaitRemoval waits until the chart's pods have ended, and onNode prints what it did before the installation.
func awaitRemoval(t *testing.T, what, clean string) {
	t.Helper()
	wait.For(t, what, func() error {
		if pods := kubectl("", "-n", Namespace, "get", "pod", "-o", "name"); strings.Contains(pods, "pod/") {
			return fmt.Errorf("these pods are left:\n%s", pods)
		}
		if now := nodes(t, onNode); now != clean {
			return fmt.Errorf("before, the nodes had:\n%s\nnow they have:\n%s", clean, now)
		}
		return nil
	})
}

// load builds the image and chart of a version, loads the image into the nodes, and returns the chart's path.
func load(t *testing.T, built, version string) (chart string) {
	t.Helper()
	r, dir := release{version: version, date: time.Unix(0, 0)}, t.TempDir()
	image, err := imageArchive("../..", map[string]string{runtime.GOARCH: built}, r)
	if err != nil {
		t.Fatal(err)
	}
	packed, err := chartArchive(chartDir, r)
	if err != nil {
		t.Fatal(err)
	}
	chart = filepath.Join(dir, "chart.tgz")
	for name, data := range map[string][]byte{filepath.Join(dir, "image.tar"): image, chart: packed} {
		if err := os.WriteFile(name, data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("../../test/kube/cluster", "load", filepath.Join(dir, "image.tar")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return chart
}

// onNode prints what an installation may leave on a node and in its pods' namespaces. A node also sees this machine's
// /var/tmp, which no pod mounts, and in which a benchmark may keep a daemon's files meanwhile.
const onNode = `
		cat /etc/cni/net.d/*
		find /etc /opt /run /var \( -name '*bulkhead*' -o -path '*bulkhead*' \) ! -type d ! -path '*/containerd/*' ! -path '*/containers/*' \
			! -path '/var/log/pods/*' ! -path '/var/tmp/*' 2>/dev/null
		nft list tables | grep bulkhead
		ip -o link | grep bulkhead
		for n in /run/netns/*; do nsenter --net=$n nft list tables 2>/dev/null | grep bulkhead; done
		true`

// traces is all that an installation may leave on the nodes, in their pods' namespaces and in the API.
func traces(t *testing.T) string {
	t.Helper()
	return nodes(t, onNode+`
		kubectl get $(kubectl api-resources --verbs=list -o name | grep -v event | paste -sd,) -A -o name 2>/dev/null | grep bulkhead
		true`)
}

// cluster runs a command on the cluster's first node.
func cluster(command string, args ...string) (string, error) {
	out, err := exec.Command("../../test/kube/cluster", append([]string{"on", "1", command}, args...)...).CombinedOutput()
	return string(out), err
}

// nodes runs a script on both nodes.
func nodes(t *testing.T, script string) (all string) {
	t.Helper()
	for _, n := range []string{"1", "2"} {
		out, err := exec.Command("../../test/kube/cluster", "on", n, "sh", "-c", script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		all += string(out)
	}
	return all
}
