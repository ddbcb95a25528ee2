package upgradecheck

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// readNodeObjects returns the nodes in the Kubernetes API, or none if the command uses a local socket.
func readNodeObjects(ctx context.Context, env *cli.Env) (map[string]identity.NodeInfo, error) {
	if env.Kube == nil {
		return nil, nil
	}
	var list corev1.NodeList
	if err := env.Kube.Get(ctx, "/api/v1/nodes", &list); err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	out := map[string]identity.NodeInfo{}
	for i := range list.Items {
		out[list.Items[i].Name], _ = kube.Node(&list.Items[i]) // an invalid address does not affect the ranges
	}
	return out, nil
}

// viewsOf returns the cluster before and after the upgrade. Before v0.5.0, the range of a node was excluded from the
// world only if the node had pods, and all of them had an address in it.
func viewsOf(index *identity.Index, nodes map[string]identity.NodeInfo) (before, after *identity.View) {
	index.SetNodes(nodes)
	after = index.View()
	pods := map[string][]*identity.Workload{}
	for _, w := range after.Workloads {
		if !w.HostNetwork && len(w.Addrs) > 0 {
			pods[w.Node] = append(pods[w.Node], w)
		}
	}
	used := map[string]identity.NodeInfo{}
	for name, n := range nodes {
		isUnused := func(p netip.Prefix) bool { return !usedByAll(p, pods[name]) }
		n.PodRanges = slices.DeleteFunc(slices.Clone(n.PodRanges), isUnused)
		used[name] = n
	}
	index.SetNodes(used)
	return index.View(), after
}

// usedByAll reports whether there are pods, and each has an address in a range.
func usedByAll(p netip.Prefix, pods []*identity.Workload) bool {
	for _, w := range pods {
		if !slices.ContainsFunc(w.Addrs, p.Contains) {
			return false
		}
	}
	return len(pods) > 0
}
