package main

import (
	"bytes"
	"flag"
	"os"
	"strings"
	"testing"
	"time"

	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
)

var update = flag.Bool("update", false, "write deploy/kustomize anew")

const (
	chartDir = "../helm/bulkhead"
	baseFile = "../kustomize/bulkhead.yaml"
)

// TestLint: Helm has nothing to say, with defaults and with every option.
func TestLint(t *testing.T) {
	for _, values := range []map[string]any{nil, everything} {
		result := lint.RunAll(chartDir, values, Namespace, lint.WithKubeVersion(&common.KubeVersion{Version: kubeVersion, Major: "1", Minor: "30"}))
		for _, m := range result.Messages {
			if m.Severity > support.InfoSev {
				t.Error(m)
			}
		}
	}
}

var everything = map[string]any{
	"metrics": map[string]any{"serviceMonitor": true}, "admission": "Deny", "failurePolicy": "open",
	"image":  map[string]any{"tag": "v9", "pullSecrets": []any{"registry"}},
	"config": map[string]any{"defaultMode": "alert", "metrics": ":1", "ui": map[string]any{"viewers": []any{"*"}}},
	"ui":     map[string]any{"secret": "map"},
	"gossip": map[string]any{"enabled": true},
}

// TestKustomize: the base is what the chart's templates say.
func TestKustomize(t *testing.T) {
	c, err := loader.LoadDir(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	want, err := plain(c)
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(baseFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(baseFile)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is old; in deploy/release: go test -run Kustomize -update", baseFile)
	}
}

// TestArchive: Helm reads what `make release` packs, and the version is the release's.
func TestArchive(t *testing.T) {
	tgz, err := chartArchive(chartDir, release{version: "v1.2.3+meta", date: time.Unix(0, 0)})
	if err != nil {
		t.Fatal(err)
	}
	c, err := loader.LoadArchive(bytes.NewReader(tgz))
	if err != nil {
		t.Fatal(err)
	}
	text, err := render(c, nil, kubeVersion)
	if c.Metadata.Version != "1.2.3+meta" || err != nil || !strings.Contains(text, "image: ghcr.io/bulkhead-firewall/bulkhead:v1.2.3-meta\n") {
		t.Errorf("version %s, %v", c.Metadata.Version, err)
	}
}

// TestValues: what is set arrives, and what the schema does not know is refused by name.
func TestValues(t *testing.T) {
	c, err := loader.LoadDir(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	text, err := render(c, everything, kubeVersion)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"bulkhead:v9", "kind: ServiceMonitor", "defaultMode: alert", "metrics: :1", "--failure-policy, open", "- name: registry", "name: bulkhead-ui", "tls: /etc/bulkhead-ui", "validationActions: [Deny]", "bind: 0.0.0.0:10271", "--gossip-secret, bulkhead-gossip"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in the manifests", want)
		}
	}
	text, err = render(c, map[string]any{"distribution": "k3s", "host": map[string]any{"cniBin": "/plugins"}}, kubeVersion)
	if err != nil || !strings.Contains(text, "--conf-dir, /var/lib/rancher/k3s/agent/etc/cni/net.d, --bin-dir, /plugins,") || !strings.Contains(text, "path: /run/k3s/containerd,") {
		t.Errorf("K3s: %v in %s", err, text)
	}
	// helm upgrade --reuse-values from a chart that did not know a value, as Helm renders it.
	old, err := commonutil.ToRenderValues(c, map[string]any{"webhook": nil, "ui": nil, "updateStrategy": nil, "holder": nil, "podLabels": nil, "startupTaint": nil, "noCNICopy": nil}, common.ReleaseOptions{Name: "bulkhead", Namespace: Namespace}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := engine.Render(c, old); err != nil {
		t.Error(err)
	}
	for name, values := range map[string]map[string]any{
		"failurePolicy": {"failurePolicy": "close"}, "imagee": {"imagee": "x"}, "cniConf": {"host": map[string]any{"cniConf": "etc"}},
		"defaultMod": {"config": map[string]any{"defaultMod": "alert"}}, "shop": {"config": map[string]any{"namespaceModes": map[string]any{"shop": "enforced"}}},
	} {
		if _, err := render(c, values, kubeVersion); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%v: got %v", values, err)
		}
	}
}

// TestWebhookValues verifies that the webhook uses only what a version of Kubernetes has, and can be disabled.
func TestWebhookValues(t *testing.T) {
	for _, row := range []struct {
		version     string
		webhook     any
		has, hasNot string
	}{
		{"v1.27.0", nil, "objectSelector:", "matchConditions:"},
		{"v1.28.0", nil, "matchConditions:", "kind: ValidatingAdmissionPolicy"},
		{"v1.30.0", map[string]any{"port": 9443}, "webhook: :9443", "10272"},
		{"v1.30.0", map[string]any{"enabled": false}, "kind: DaemonSet", "webhook"},
	} {
		values := map[string]any{}
		if row.webhook != nil {
			values["webhook"] = row.webhook
		}
		text, err := render(loadChart(t), values, row.version)
		// Generated policies need the list of other programs' webhooks, whether or not ours is enabled.
		text = strings.Replace(text, "resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]\n  verbs: [list]\n", "", 1)
		if err != nil || !strings.Contains(text, row.has) || strings.Contains(text, row.hasNot) {
			t.Errorf("%s with %v: %v; want %q and no %q", row.version, row.webhook, err, row.has, row.hasNot)
		}
	}
}

// TestKubeVersions: a version of Kubernetes gets the fields that it knows, and is told what it lacks.
func TestKubeVersions(t *testing.T) {
	c, err := loader.LoadDir(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	const field, annotation = "appArmorProfile:", "container.apparmor.security.beta.kubernetes.io/bulkheadd: unconfined"
	for _, row := range []struct {
		version, has, hasNot string
		admission, taken     bool
	}{
		{"v1.24.17", annotation, field, false, false},
		{"v1.25.0-eks-1a2b", annotation, field, false, true},
		{"v1.29.4+k3s1", annotation, field, false, true},
		{"v1.30.0-gke.100", field, annotation, true, true},
		{"v1.37.2", field, annotation, true, true},
	} {
		if taken := chartutil.IsCompatibleRange(c.Metadata.KubeVersion, row.version); taken != row.taken {
			t.Errorf("%s: taken is %v", row.version, taken)
		}
		if text, err := render(c, nil, row.version); err != nil || !strings.Contains(text, row.has) || strings.Contains(text, row.hasNot) {
			t.Errorf("%s: %v; want %s, and no %s", row.version, err, row.has, row.hasNot)
		}
		if _, err := render(c, map[string]any{"admission": "Warn"}, row.version); row.admission != (err == nil) || err != nil && !strings.Contains(err.Error(), "admission: Warn needs") {
			t.Errorf("%s with admission: %v", row.version, err)
		}
	}
}
