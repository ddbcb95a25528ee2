package config

import (
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/api/validate/content"
)

// Kubernetes is the kubernetes section of the configuration.
type Kubernetes struct {
	Kubeconfig string // kubeconfig: path of a kubeconfig file
	InCluster  bool   // inCluster: use the pod's service account
	DaemonSet  string // daemonSet: NAMESPACE/NAME of the DaemonSet that runs this daemon; when it is deleted, `bulkheadd cleanup` cleans the node up
	CNIConfDir string // cniConfDir: directory of the runtime's networks. If set, the daemon is ready only while the CNI plugin is chained there or NRI is connected; the cleanup uses it too
	CNIBinDir  string // cniBinDir: for the clean-up, the folder of the runtime's CNI plugins; default: from the runtime's configuration

	StartupTaint string // startupTaint: key of a taint that the daemon removes from its node when it is ready

	Webhook ListenAddress // webhook: address:port of the admission webhook that previews changes; the chart creates its objects; default: off
}

func decodeKubernetes(name, key string, value *yaml.Node, into **Kubernetes) []error {
	if value.Kind != yaml.MappingNode {
		return []error{at(name, value, "%s: want a mapping with kubeconfig: FILE or inCluster: true", key)}
	}
	c := &Kubernetes{}
	*into = c
	return decodeFields(name, key+".", value, map[string]any{
		"kubeconfig":   &c.Kubeconfig,
		"inCluster":    &c.InCluster,
		"daemonSet":    &c.DaemonSet,
		"cniConfDir":   &c.CNIConfDir,
		"cniBinDir":    &c.CNIBinDir,
		"startupTaint": &c.StartupTaint,
		"webhook":      &c.Webhook,
	})
}

func (c *Kubernetes) check(reject func(key, format string, args ...any)) {
	if c == nil {
		return
	}
	hasKubeconfig := c.Kubeconfig != ""
	switch {
	case hasKubeconfig == c.InCluster: // both or neither
		reject("kubernetes", "want exactly one of kubeconfig: FILE and inCluster: true")
	case hasKubeconfig && !filepath.IsAbs(c.Kubeconfig):
		reject("kubernetes.kubeconfig", "%q: want an absolute path", c.Kubeconfig)
	case c.DaemonSet != "" && strings.Count(c.DaemonSet, "/") != 1:
		reject("kubernetes.daemonSet", "%q: want NAMESPACE/NAME", c.DaemonSet)
	case c.Webhook != "" && c.DaemonSet == "":
		reject("kubernetes.webhook", "needs kubernetes.daemonSet, after which its Secret and Service are named")
	case c.StartupTaint != "" && len(content.IsLabelKey(c.StartupTaint)) > 0:
		reject("kubernetes.startupTaint", "%q: want only the key of a taint, such as bulkhead.dev/not-ready", c.StartupTaint)
	case c.StartupTaint != "" && c.CNIConfDir == "":
		reject("kubernetes.startupTaint", "needs kubernetes.cniConfDir, to check that the CNI plugin is chained")
	}
}
