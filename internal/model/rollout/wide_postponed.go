package rollout

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
)

// The answer narrow can raise a question whose own answer has to revise the active policies first. The narrowing then waits
// for the next run, so the revision records that answer too, and the narrower policies remove the record.

// wideAnswer returns the answer to a question about excess, which may be one that an earlier run has postponed. That run
// preceded enforcement, so a record that is left afterwards would be about other rules.
func (r *Run) wideAnswer(w *excessQuestion) string {
	given := r.allAnswers()[w.ID]
	choice, isPostponed := strings.CutPrefix(cmp.Or(given, r.Facts.answers[w.ID]), proposal.Postponed)
	switch {
	case !isPostponed:
		return given
	case r.anyService(w, func(s *Service) bool { return s.Stage != Enforced }):
		return choice
	}
	return ""
}

func (f *Facts) isPostponed(id string) bool {
	return strings.HasPrefix(f.answers[id], proposal.Postponed)
}

// postponedBy returns the records of the answers that wait for the revision of a service.
func (r *Run) postponedBy(service string) (records []api.Answer) {
	for _, w := range r.wide {
		if w.Answer != exposure.Keep && slices.Contains(w.services, service) {
			records = append(records, api.Answer{Service: service, Question: w.ID, Choice: proposal.Postponed + w.Answer})
		}
	}
	return records
}
