package permit

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Record records the answer to a question about the clients of a service. It changes no permission. The answer replaces
// an earlier one, or else goes into a policy for the service's ingress, preferably its own. Without an editable one,
// nothing is recorded.
func (w *Writer) Record(service *identity.Workload, id, choice string) error {
	var answered, own, others []*policy.Policy
	for _, p := range w.result().About(service, policy.Ingress) {
		switch {
		case !w.mayEdit(p):
		case proposal.Recorded(p)[id] != "":
			answered = append(answered, p)
		case p.Isolates(policy.Ingress) && w.selectsOnly(p, service):
			own = append(own, p)
		default:
			others = append(others, p)
		}
	}
	if candidates := append(own, others...); len(answered) == 0 && len(candidates) > 0 {
		answered = candidates[:1]
	}

	return w.atomically(func() error { return w.setAnswer(answered, id, choice) })
}

// setAnswer stores an answer in some policies. An empty choice removes it.
func (w *Writer) setAnswer(holders []*policy.Policy, question, choice string) error {
	for _, p := range holders {
		next, answers := *p, proposal.Recorded(p)
		if answers[question] == choice {
			continue
		}
		answers[question] = choice
		if choice == "" {
			delete(answers, question)
		}
		next.Annotations = withAnswers(p.Annotations, answers, p.Namespace)
		if err := w.put(next); err != nil {
			return err
		}
	}
	return nil
}
