package main

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/client-go/rest"
)

func loadChart(t *testing.T) *chart.Chart {
	t.Helper()
	c, err := loader.LoadDir(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func renderYAML(t *testing.T, yaml string) string {
	t.Helper()
	values, err := common.ReadValues([]byte(yaml))
	if err != nil {
		t.Fatal(err)
	}
	text, err := render(loadChart(t), values, kubeVersion)
	if err != nil {
		t.Fatalf("%s: %v", yaml, err)
	}
	return text
}

func TestProductionValues(t *testing.T) {
	for _, tt := range []struct {
		values, want string
		count        int
	}{
		{"enabled: true", "seLinuxOptions: {type: spc_t}", 5}, // every container
		{"", "OnDelete", 0}, // Helm 4 would wait forever
		{"", "resources: [nodes]", 1},
		{"", "resources: [nodes], verbs: [get]}", 1}, // for the cleanup; nothing may patch nodes
		{"", "rbac.authorization.k8s.io/aggregate-to-", 2},
		{"startupTaint: example.com/wait\ntolerations: []", "- key: example.com/wait", 2},
		{"extraVolumes: [{name: sinks, secret: {secretName: s}}]\nextraVolumeMounts: [{name: sinks, mountPath: /s}]", "name: sinks", 2},
		{"env: [{name: HTTPS_PROXY, value: p}]", "\n        - name: HTTPS_PROXY", 1},
		{"updateStrategy: {rollingUpdate: {maxUnavailable: 20%}}", "maxUnavailable: 20%", 1},
		{"updateStrategy: {rollingUpdate: {maxUnavailable: 1}}", "maxUnavailable: 1}", 1},
		{"affinity: {nodeAffinity: {}}", "nodeAffinity", 2},
		{"podLabels: {team: a}\npodAnnotations: {team: a}", "\n        team: a", 4},
		{"podLabels: {app.kubernetes.io/name: other}", "name: other", 0}, // the selector needs ours
		{"metrics: {serviceMonitor: true, labels: {release: stack}}", "release: stack", 1},
		{"install: &r {resources: {limits: {memory: 77Mi}}}\nholder: *r\ncleanup: *r", "memory: 77Mi", 4},
		{"teamGroups: [developers]", "system:authenticated", 0},
		{"", "helm.sh/resource-policy: keep", 7}, // policies and four objects of the cleanup, but not service graphs
		{"noCNICopy: true", "--no-copy=true", 1},
	} {
		if got := strings.Count(renderYAML(t, tt.values), tt.want); got != tt.count {
			t.Errorf("with %q: %q occurs %d times, want %d", tt.values, tt.want, got, tt.count)
		}
	}
}

func TestCommonLabels(t *testing.T) {
	text := renderYAML(t, "commonLabels: {owner: platform, app.kubernetes.io/name: other}\nadmission: Warn\nstartupTaint: wait\nui: {secret: s}\nmetrics: {serviceMonitor: true}")
	for _, object := range strings.Split(text, "---\n")[1:] {
		if !strings.Contains(object, "\n    owner: platform\n") || strings.Contains(object, "name: other") {
			t.Errorf("wrong labels in:\n%.400s", object)
		}
	}
}

func TestRenderingIsDeterministic(t *testing.T) {
	if first, second := renderYAML(t, ""), renderYAML(t, ""); first != second {
		t.Error("two renderings without a cluster differ")
	}
	if text, err := plain(loadChart(t)); err != nil || strings.Contains(text, "cluster.keys: ") || !strings.Contains(text, "--gossip-secret") {
		t.Errorf("the published manifests must have gossip, but no key (error %v)", err)
	}
}

// renderOnCluster renders against an API server that has one node and a gossip key.
func renderOnCluster(t *testing.T, node string) string {
	t.Helper()
	var lists atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case "/api/v1":
			fmt.Fprint(w, `{"resources":[{"name":"nodes","kind":"Node"},{"name":"secrets","kind":"Secret","namespaced":true}]}`)
		case "/api/v1/nodes":
			lists.Add(1)
			fmt.Fprintf(w, `{"apiVersion":"v1","kind":"NodeList","items":[%s]}`, node)
		default:
			fmt.Fprint(w, `{"apiVersion":"v1","kind":"Secret","data":{"cluster.keys":"a2VwdA=="}}`)
		}
	}))
	defer server.Close()
	c := loadChart(t)
	values, err := commonutil.ToRenderValues(c, nil, common.ReleaseOptions{Name: "bulkhead", Namespace: Namespace}, nil)
	if err != nil {
		t.Fatal(err)
	}
	files, err := engine.RenderWithClient(c, values, &rest.Config{Host: server.URL})
	if err != nil || lists.Load() != 1 {
		t.Fatalf("nodes were listed %d times, want once: %v", lists.Load(), err)
	}
	return strings.Join(slices.Collect(maps.Values(files)), "")
}

func TestLookups(t *testing.T) {
	const node = `{"metadata":{"annotations":{"k3s.io/node-args":%q}},"status":{"nodeInfo":{"kubeletVersion":%q,"containerRuntimeVersion":%q}}}`
	for _, tt := range []struct {
		args, kubelet, runtime string
		want                   []string
	}{
		{`["server"]`, "v1.33.1+k3s1", "containerd://2", []string{"--conf-dir, /var/lib/rancher/k3s/agent/etc/cni/net.d,", "path: /run/k3s/containerd,"}},
		{`["server","--flannel-backend","none"]`, "v1.33.1+k3s1", "containerd://2", []string{"--conf-dir, /etc/cni/net.d,", "path: /run/k3s/containerd,"}},
		{"", "v1.34.3", "cri-o://1.34.0", []string{
			"{name: crio, mountPath: /run/crio,", "{name: crio, hostPath: {path: /run/crio,",
			"{name: crio-config, mountPath: /host/etc/crio, readOnly: true}", "{name: crio-config, hostPath: {path: /etc/crio,",
			"{name: crio-pods, mountPath: /run/containers/storage,", "{name: crio-pods, hostPath: {path: /run/containers/storage,",
		}},
	} {
		text := renderOnCluster(t, fmt.Sprintf(node, tt.args, tt.kubelet, tt.runtime))
		for _, want := range append(tt.want, "cluster.keys: a2VwdA==") {
			if !strings.Contains(text, want) {
				t.Errorf("%s with %s %s: no %q in the manifests", tt.kubelet, tt.runtime, tt.args, want)
			}
		}
		if !strings.HasPrefix(tt.runtime, "cri-o") && strings.Contains(text, "name: crio") {
			t.Errorf("%s mounts the directories of CRI-O", tt.runtime)
		}
	}
}
