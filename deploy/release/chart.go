package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/engine"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
)

// Namespace is the namespace of the daemons in the manifests, and of the chart in the documentation.
const Namespace = "bulkhead-system"

// kubeVersion is the oldest version of Kubernetes that accepts the plain manifests.
const kubeVersion = "v1.30.0"

// chartArchive packages the chart in a folder as `helm package` does, but with the release's version, image and
// time, so that the result is reproducible.
func chartArchive(dir string, r release) ([]byte, error) {
	var files []file
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		relative, err := filepath.Rel(dir, name)
		switch relative {
		case "Chart.yaml":
			versions := fmt.Appendf(nil, "\nversion: %s\nappVersion: %s\n", strings.TrimPrefix(r.version, "v"), r.tag())
			data = bytes.Replace(data, []byte("\nversion: 0.0.0\nappVersion: dev\n"), versions, 1)
		case "values.yaml":
			data = bytes.Replace(data, []byte(" "+repository+"\n"), []byte(" "+r.imageRepository()+"\n"), 1)
		}
		files = append(files, file{path.Join("bulkhead", filepath.ToSlash(relative)), 0o644, data})
		return err
	})
	if err != nil {
		return nil, err
	}
	return gzipped(archive(files, r.date))
}

// render returns the chart's objects for a version of Kubernetes as `helm template` prints them, in the order of
// installation. It omits the chart's notes.
func render(c *chart.Chart, values map[string]any, version string) (string, error) {
	caps := *common.DefaultCapabilities
	caps.KubeVersion = common.KubeVersion{Version: version}
	installation := common.ReleaseOptions{Name: "bulkhead", Namespace: Namespace, IsInstall: true}
	all, err := commonutil.ToRenderValues(c, values, installation, &caps)
	if err != nil {
		return "", err
	}
	texts, err := engine.Engine{Strict: true}.RenderWithContext(context.Background(), c, all)
	if err != nil {
		return "", err
	}
	for name := range texts {
		if strings.HasSuffix(name, ".txt") {
			delete(texts, name)
		}
	}
	_, manifests, err := releaseutil.SortManifests(texts, nil, releaseutil.InstallOrder)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	for _, m := range manifests {
		fmt.Fprintf(&out, "---\n%s\n", strings.TrimSpace(m.Content))
	}
	return out.String(), nil
}

// plainHead starts the manifests for clusters without Helm.
const plainHead = `# Bulkhead for a cluster without Helm: kubectl apply -f. Made from the chart in deploy/helm.
---
apiVersion: v1
kind: Namespace
metadata:
  name: ` + Namespace + `
  labels:
    pod-security.kubernetes.io/enforce: privileged # the daemon works in the node's namespaces
`

// plain returns the chart's objects with its default values, without Helm's labels. The nodes generate the gossip
// key.
func plain(c *chart.Chart) (string, error) {
	text, err := render(c, map[string]any{"crds": map[string]any{"keep": false}}, kubeVersion)
	if err != nil {
		return "", err
	}
	lines := slices.DeleteFunc(strings.SplitAfter(text, "\n"), func(line string) bool {
		return strings.Contains(line, "app.kubernetes.io/managed-by: Helm") || strings.Contains(line, "app.kubernetes.io/instance: ")
	})
	return plainHead + strings.Join(lines, ""), nil
}
