package policy

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// WorkloadModeAnnotation raises the mode of the workloads that a policy selects to alert or enforce. It never lowers a
// mode. It is an annotation because daemons and schemas that do not know it must still accept the policy.
const WorkloadModeAnnotation = "bulkhead.dev/workload-mode"

// WorkloadMode returns the mode in the policy's [WorkloadModeAnnotation], or Learn, which raises nothing.
func (p *Policy) WorkloadMode() Mode {
	if word, set := p.Annotations[WorkloadModeAnnotation]; set {
		if mode, err := ParseMode(word); err == nil {
			return mode
		}
	}
	return Learn
}

// Selector returns a function that reports whether an active policy selects a workload, or nil if the set has no such
// policy. The function does not keep the policy's rules in memory.
func (s *Set) Selector(k Key) func(*identity.Workload) bool {
	i, ok := slices.BinarySearchFunc(s.policies, k, func(c *compiled, k Key) int { return compareKeys(c.Key(), k) })
	if !ok || k.Kind == KindAddressGroup {
		return nil
	}
	c := s.policies[i]
	return (&compiled{Policy: &Policy{Namespace: c.Namespace}, selects: c.selects, spaces: c.spaces}).selected
}

func (c *checker) workloadMode(p *Policy) {
	const path = "metadata.annotations[" + WorkloadModeAnnotation + "]"
	word, set := p.Annotations[WorkloadModeAnnotation]
	if !set {
		return
	}
	if _, err := ParseMode(word); err != nil {
		c.add(path, "%s %q: want alert or enforce", WorkloadModeAnnotation, shorten(word))
	} else if p.Kind == KindAddressGroup {
		c.add(path, "%s: an AddressGroup selects no workloads", WorkloadModeAnnotation)
	}
}

// removeInvalidWorkloadMode removes a mistyped mode from a document, so that its rules still apply.
func removeInvalidWorkloadMode(doc map[string]any) {
	metadata, _ := doc["metadata"].(map[string]any)
	annotations, _ := metadata["annotations"].(map[string]any)
	word, _ := annotations[WorkloadModeAnnotation].(string)
	if _, err := ParseMode(word); err != nil {
		delete(annotations, WorkloadModeAnnotation)
	}
}
