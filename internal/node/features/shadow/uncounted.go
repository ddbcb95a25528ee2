package shadow

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// stake has the policies for which a node may have had traffic. A shadow and the policy that it replaces share a key.
type stake struct {
	policies   map[policy.Key]bool
	namespaces map[string]bool // all of their policies; "" stands for the cluster-wide ones
}

// covers reports whether a policy is among them. A nil stake is unknown, and covers all.
func (s *stake) covers(key policy.Key) bool {
	return s == nil || s.policies[key] || s.namespaces[key.Namespace]
}

// findStakes returns the known stakes of the nodes that did not answer or have other policies.
func (c *Counts) findStakes() map[string]*stake {
	servicesOn := c.tr.observer.ServicesOn(slices.Collect(maps.Keys(c.Lagging())))
	if len(servicesOn) == 0 {
		return nil
	}
	out := map[string]*stake{}
	workloadsOf := state.WorkloadsByService(c.tr.index.View())
	for node, services := range servicesOn {
		s := &stake{policies: map[policy.Key]bool{}, namespaces: map[string]bool{}}
		for service := range services {
			workloads := workloadsOf(service)
			if len(workloads) == 0 {
				s.namespaces[service.Namespace], s.namespaces[""] = true, true
			}
			for _, w := range workloads {
				for _, ref := range c.policies.Selecting(w) {
					s.policies[ref.Key] = true
				}
			}
		}
		out[node] = s
	}
	return out
}

// uncounted names the nodes that may have traffic for a policy and did not count it. A file of policyDir applies
// only to the nodes that have it.
func (c *Counts) uncounted(ref store.PolicyRef) (out []string) {
	nodes := c.Gaps()
	if isReplicated(c.policies.ByRef[ref].From) {
		for _, node := range c.Behind(ref) {
			if c.differ[node].workloads > 0 {
				nodes = append(nodes, node)
			}
		}
	}
	for _, node := range nodes {
		if c.stakes[node].covers(ref.Key) {
			out = append(out, node)
		}
	}
	slices.Sort(out)
	return out
}

// Behind returns the nodes that have answered, and lack the current version of a policy or shadow.
func (c *Counts) Behind(ref store.PolicyRef) (nodes []string) {
	for node, n := range c.differ {
		if n.lacks[ref.StoreKey()] {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// Lagging returns the nodes that did not answer, or whose policies differ from those that were counted.
func (c *Counts) Lagging() map[string]bool {
	nodes := map[string]bool{}
	for _, m := range c.Missing {
		nodes[m.Node] = true
	}
	for node := range c.differ {
		nodes[node] = true
	}
	return nodes
}
