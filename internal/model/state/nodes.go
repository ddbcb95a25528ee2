package state

import "github.com/bulkhead-firewall/bulkhead/identity"

// NodesWithoutDaemon returns the other Kubernetes nodes that are not meant to run a daemon, each with the reason.
//
// A node counts as excluded by the Helm chart if it has none of the chart's pods. A node that is merely down still has
// them, so it is not returned. A partial view may lack those pods, so with such a view no node counts as excluded.
func NodesWithoutDaemon(view *identity.View) map[string]string {
	out := map[string]string{}
	if len(view.Nodes) == 0 {
		return out
	}
	hasChartPod := map[string]bool{}
	for _, w := range view.Workloads {
		if isChartPod(w) {
			hasChartPod[w.Node] = true
		}
	}
	for name, node := range view.Nodes {
		switch os := node.Labels["kubernetes.io/os"]; {
		case name == view.Node: // it runs this daemon
		case os != "" && os != "linux":
			out[name] = "runs " + os
		case node.Labels["eks.amazonaws.com/compute-type"] == "fargate":
			out[name] = "is a Fargate node"
		case node.Labels["type"] == "virtual-kubelet":
			out[name] = "is a virtual node"
		case !view.Partial && hasChartPod[view.Node] && !hasChartPod[name]:
			out[name] = "is excluded by the chart's nodeSelector, affinity or tolerations"
		}
	}
	return out
}

// isChartPod reports whether a workload is a pod of one of the chart's DaemonSets. An upgrade leaves a node without
// the daemon's pod for a moment, but never without the holder's.
func isChartPod(w *identity.Workload) bool {
	if !w.HostNetwork || w.Labels["app.kubernetes.io/name"] != "bulkhead" {
		return false
	}
	component := w.Labels["app.kubernetes.io/component"]
	return component == "daemon" || component == "holder"
}
