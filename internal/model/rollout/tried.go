package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// TriedEnough is the time below which a policy has not been tried long enough to see a nightly job.
const TriedEnough = 24 * time.Hour

// Tried is how long the policies of a step have only raised alerts, for the service that was observed least.
type Tried struct {
	Recorded        bool  `json:"recorded"`                // otherwise the times are unknown
	ObservedSeconds int64 `json:"observedSeconds"`         // in which a missing call would have raised an alert
	MissedSeconds   int64 `json:"missedSeconds,omitempty"` // in the gaps of the history, as while a daemon was down
	Short           bool  `json:"short,omitempty"`         // a nightly job may not have been seen

	NotRun []string `json:"notRun,omitempty"` // the jobs and stopped services that were not seen to run with these policies
}

// Least combines two measurements, either of which may be nil.
func (t *Tried) Least(other *Tried) *Tried {
	switch {
	case t == nil:
		return other
	case other == nil:
		return t
	}
	return &Tried{
		Recorded:        t.Recorded && other.Recorded,
		ObservedSeconds: min(t.ObservedSeconds, other.ObservedSeconds),
		MissedSeconds:   max(t.MissedSeconds, other.MissedSeconds),
		Short:           t.Short || other.Short,
		NotRun:          ordered.Union(t.NotRun, other.NotRun),
	}
}

// measureTried returns how long the policies that a step enforces were observed, or nil if it enforces none that was tried.
func (r *Run) measureTried(ctx context.Context, step *Step) *Tried {
	since := r.Facts.triedSince(step)
	if len(since) == 0 || r.Facts.Team {
		return nil
	}

	// A job runs only briefly, and no call can be missing between its runs. Beside other services, it therefore limits
	// the time only by the age of its policies.
	hasLongRunning := slices.ContainsFunc(step.Services, r.Facts.runsAllTheTime)
	observations := r.observe(ctx, since)

	var least *Tried
	for _, service := range step.Services {
		o, recorded := observations[service]
		t := Tried{Recorded: recorded}
		if hasLongRunning && !r.Facts.runsAllTheTime(service) {
			t.Recorded = true
			if o.Observed == 0 {
				t.NotRun = []string{r.Facts.Words.Name(service)}
			}
			o = past.Observation{Observed: time.Since(since[service])}
		}
		t.ObservedSeconds, t.MissedSeconds = int64(o.Observed.Seconds()), int64(o.Missed.Seconds())
		t.Short = o.Observed < TriedEnough
		least = least.Least(&t)
	}
	return least
}

// observe reads the history of some services. It omits those whose history is unknown, as with an older daemon.
func (r *Run) observe(ctx context.Context, since map[string]time.Time) map[string]past.Observation {
	if r.History == nil {
		return nil
	}
	namespace := ""
	if r.Opts.Kubernetes { // elsewhere, it may be a project
		namespace = r.Opts.Namespace
	}
	observations, _ := past.Observe(ctx, r.History, namespace, since) // the plan then says that the time is unknown
	return observations
}

// triedSince returns for each service of a step when the newest policy that the step enforces was applied. It is empty if
// one of them has tried none.
func (f *Facts) triedSince(step *Step) map[string]time.Time {
	since := map[string]time.Time{}
	for _, service := range step.Services {
		var policies []ActivePolicy
		switch {
		case step.Action == Enforce:
			policies = f.Own(service)
		case step.Action == Promote || step.Action == Narrow:
			policies = f.selecting(service, func(p ActivePolicy) bool { return p.Shadow() && slices.Contains(step.Shadows, p.storedName()) })
		}
		if len(policies) == 0 {
			return nil
		}
		for _, p := range policies {
			since[service] = ordered.Later(since[service], p.Applied)
		}
	}
	return since
}

// runsAllTheTime reports whether a service has a workload that is no job.
func (f *Facts) runsAllTheTime(service string) bool {
	return slices.ContainsFunc(f.Workloads, func(w api.Workload) bool { return w.Service == service && w.Labels["job-name"] == "" })
}
