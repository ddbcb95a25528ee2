package exposure

import (
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Keep is the answer that turns excess into a decision.
const Keep = "keep"

// ServiceQuestion returns the ID of the question about the policies of one service.
func ServiceQuestion(service string) string { return "wide:" + service }

// PolicyQuestion returns the ID of the question about a policy that several services share.
func PolicyQuestion(key policy.Key) string {
	return "wide:" + key.Namespace + "/" + key.Name + ":" + key.Kind
}

// SelectsAll reports whether a policy is cluster-wide, or selects a whole namespace or project, which it returns.
func SelectsAll(p *policy.Policy) (project string, all bool) {
	selector := p.Spec.PodSelector
	if p.Namespace == "" || len(selector.MatchExpressions) > 0 {
		return "", p.Namespace == ""
	}
	if len(selector.MatchLabels) == 1 {
		project = directory.Project(selector.MatchLabels)
	}
	return project, len(selector.MatchLabels) == 0 || project != ""
}
