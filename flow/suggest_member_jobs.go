package flow

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// jobLabel is on every pod of a Job.
const jobLabel = "job-name"

// memberJobs returns a policy for the Jobs of each clustered application in list. An operator adds a member through a Job
// that is never observed beforehand, and that the policy of the members does not select.
func (s *suggester) memberJobs(list []Suggestion) (out []Suggestion) {
	for _, suggestion := range list {
		for _, svc := range append([]identity.Service{suggestion.Service}, suggestion.joined...) {
			if jobs := s.jobsOf(svc); jobs != nil {
				out = append(out, *jobs)
			}
		}
	}
	return out
}

// jobsOf lets the Jobs with the cluster label of a service reach its members, and the API server if the members do. The
// policy does not isolate them, because other Jobs with that label, such as backups, have needs that are not known.
func (s *suggester) jobsOf(svc identity.Service) *Suggestion {
	needs := s.memberNeeds(svc)
	if len(needs) == 0 || len(needs[0].selector) == 0 {
		return nil
	}
	if s.Format == Kubernetes {
		s.lost = append(s.lost, "egress of the Jobs of "+svc.String()+": a NetworkPolicy for them would deny their other calls")
		return nil
	}

	toAPIServer := need{peer: apiServer}
	for _, e := range s.out[svc] {
		if e.Server == apiServer {
			toAPIServer.ports = append(toAPIServer.ports, portOf(e))
			toAPIServer.edges = append(toAPIServer.edges, e)
		}
	}
	if len(toAPIServer.ports) > 0 {
		needs = append(needs, toAPIServer)
	}
	for i := range needs {
		needs[i].reason = inferred("member-jobs", "the Jobs that add a member make this call too.")
	}
	egress := s.rules(svc, policy.Egress, needs)

	p := &policy.Policy{Kind: policy.KindPolicy, Namespace: svc.Namespace, Name: objectName(svc.Name + ".member-jobs")}
	p.Spec.PodSelector = metav1.LabelSelector{
		MatchLabels:      needs[0].selector,
		MatchExpressions: []metav1.LabelSelectorRequirement{{Key: jobLabel, Operator: metav1.LabelSelectorOpExists}},
	}
	p.Spec.NoIsolation = true
	p.Spec.Egress = egress.rules
	if _, err := policy.NewSet(*p); err != nil {
		s.without = append(s.without, "the Jobs of "+svc.String()+": it cannot be written: "+clean(err.Error()))
		return nil
	}
	return &Suggestion{Service: svc, Policy: p, Rules: egress.proposed, inferred: egress.inferred, reasons: egress.reasons}
}
