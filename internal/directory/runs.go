package directory

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// GuessedJob returns the job of which a service may be a single run, if only its name suggests that. Otherwise it
// returns "". See [identity.View.RunOf].
func GuessedJob(view *identity.View, s identity.Service) string {
	if job, certain := view.RunOf(s); !certain {
		return job
	}
	return ""
}

// RunAdvice says how the runs of a job become one service.
func RunAdvice(job string) string {
	return fmt.Sprintf("to make its runs one service, give them the label %s=%s", identity.ServiceNameLabel, identity.LabelValue(job))
}

// RunWarning says that a subject may be a single run of a job, and what to do.
func RunWarning(subject, job string) string {
	return subject + " may be a single run of a job; " + RunAdvice(job)
}

// RunNote returns the warning that a rule for a client may not cover the next run of its job, or "". w may be nil.
func RunNote(view *identity.View, w *identity.Workload) string {
	if w == nil {
		return ""
	}
	job := GuessedJob(view, w.Service)
	if job == "" {
		return ""
	}
	return RunWarning(DisplayName(view, w.Service), job)
}
