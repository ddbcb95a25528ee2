package directory

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// APIServerAgents returns one workload of each service through which a managed API server calls webhooks and aggregated
// APIs, sorted by service. The server of such a call sees the agent as its client.
//
// GKE and upstream label the agents k8s-app, and AKS labels them app. Only kube-system counts, because any team can use
// those labels in its own namespace.
func APIServerAgents(view *identity.View) (out []*identity.Workload) {
	const name = "konnectivity-agent"
	for _, w := range view.In("kube-system") {
		isAgent := w.Labels["k8s-app"] == name || w.Labels["app"] == name
		if isAgent && !slices.ContainsFunc(out, func(o *identity.Workload) bool { return o.Service == w.Service }) {
			out = append(out, w)
		}
	}
	slices.SortFunc(out, func(a, b *identity.Workload) int { return strings.Compare(a.Service.Name, b.Service.Name) })
	return out
}
