package directory

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	agentNamespace = "kube-system"
	agentName      = "konnectivity-agent"
)

// APIServerAgents returns one workload of each service through which a managed API server calls webhooks and aggregated
// APIs, sorted by service. The server of such a call sees the agent as its client.
//
// GKE and upstream label the agents k8s-app, and AKS labels them app. Only kube-system counts, because any team can use
// those labels in its own namespace.
//
// An agent that does not run has a stand-in, because a policy that is written while its node is replaced must admit it too.
func APIServerAgents(view *identity.View) (out []*identity.Workload) {
	for _, w := range view.In(agentNamespace) {
		if isAgent(w.Labels) && !hasService(out, w.Service) {
			out = append(out, w)
		}
	}
	for _, r := range view.AllRemembered() {
		if r.Namespace != agentNamespace || !isAgent(r.Labels) || hasService(out, r.Service()) {
			continue
		}
		if standIn := view.StandIn(r.Service()); standIn != nil { // nil if it has just been forgotten
			out = append(out, standIn)
		}
	}
	slices.SortFunc(out, func(a, b *identity.Workload) int { return strings.Compare(a.Service.Name, b.Service.Name) })
	return out
}

func isAgent(l identity.Labels) bool { return l["k8s-app"] == agentName || l["app"] == agentName }

func hasService(list []*identity.Workload, s identity.Service) bool {
	return slices.ContainsFunc(list, func(w *identity.Workload) bool { return w.Service == s })
}
