package rollout

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// withoutEndedRuns removes the services that are single runs and have ended, and returns a note for each of their jobs.
// They never get more traffic, so they would wait forever. A service stays if it is named or enforced.
func (f *Facts) withoutEndedRuns(selected []api.ServiceMode, o *Options) (rest []api.ServiceMode, notes []Sentence) {
	if o.Namespace == "" && !o.All {
		return selected, nil
	}
	ended := map[string][]string{} // by job
	for _, m := range selected {
		job := f.Learning[m.Service].RunOf
		if stage, _ := f.stage(m, o); job == "" || m.Workloads > 0 || stage == Enforced {
			rest = append(rest, m)
		} else {
			ended[job] = append(ended[job], f.Words.Name(m.Service))
		}
	}
	if len(rest) == 0 { // a run without services is an error
		return selected, nil
	}

	const maxListed = 3
	for _, job := range slices.Sorted(maps.Keys(ended)) {
		notes = append(notes, Sayf("ended runs of a job get no policy unless you name them: %s; %s",
			count.List(ended[job], maxListed), directory.RunAdvice(job)))
	}
	return rest, notes
}
