package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// askSilent raises the questions about the clients of a service without traffic, such as those of a published port or a
// resolver, which closing its namespace would cut off. It reports whether there are some and all have an answer. Only
// then does the service get a policy, because nothing else supports one.
func (s *suggester) askSilent(svc identity.Service) (answered bool) {
	if _, selectable := s.selectorOf(svc); !selectable || s.ObservedOnly || s.CannotAsk {
		return false
	}

	var rows []api.Question
	for _, q := range s.questionsOf(svc) {
		if q.dir == policy.Ingress {
			q.required = true
			q.assumed = ""
			rows = append(rows, q.row(svc))
		}
	}
	if slices.ContainsFunc(rows, api.Question.Open) {
		s.undecided = append(s.undecided, rows...)
		return false
	}
	return len(rows) > 0
}
