package policystatus

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/shadow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// laggingNodes returns, for each policy and AddressGroup, the nodes that need it and are missing or have other policies.
func laggingNodes(counts *shadow.Counts, view *identity.View) map[policy.Key]map[string]bool {
	lagging := counts.Lagging()
	out := map[policy.Key]map[string]bool{}
	for _, w := range view.Workloads {
		node := state.NodeOf(view, w)
		if !lagging[node] || !state.Runs(w) {
			continue
		}
		keys := counts.Policies().Deciding(w)
		for _, ref := range counts.Policies().Selecting(w) {
			keys = append(keys, ref.Key)
		}
		for _, key := range keys {
			if out[key] == nil {
				out[key] = map[string]bool{}
			}
			out[key][node] = true
		}
	}
	return out
}

// activity returns the condition Active. A new version waits for every node that answers. Otherwise only the nodes that
// need the policy count, so that one that starts or fails does not change the status of all policies.
func (f *facts) activity(o *kubesync.NativeObject, s *live.PolicyStatus) (status metav1.ConditionStatus, reason, message string) {
	ref, loaded := f.find(o)
	needs := f.nodes[ref.Key]
	var silent []string
	for _, m := range f.counts.Missing {
		if needs[m.Node] {
			silent = append(silent, m.Node)
		}
	}
	wasActive := o.Status.ObservedGeneration == o.Generation && meta.IsStatusConditionTrue(o.Status.Conditions, active)
	isAwaited := func(node string) bool { return !wasActive || needs[node] }

	message = fmt.Sprintf("active on %d of %d nodes", s.ActiveNodes, s.Nodes)
	switch {
	case !loaded:
		return metav1.ConditionFalse, "NotAccepted", notAccepted
	case slices.ContainsFunc(f.counts.Behind(ref), isAwaited):
		return metav1.ConditionFalse, "NodesBehind", message + "; others have a different version"
	case len(silent) > 0:
		return metav1.ConditionUnknown, "NodesNotAnswering", message + "; no answer over gossip from " + apirow.FirstNames(silent)
	case s.ActiveNodes < s.Nodes:
		message += ", including all that run its pods"
	}
	return metav1.ConditionTrue, "AllNodes", message
}
