package observe

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// advisedPeriod is how long after its start the manual run of a CronJob raises no alert.
	advisedPeriod = 15 * time.Minute
	// maxManualRuns limits the connections that wait for the list of CronJobs. Further ones are reported.
	maxManualRuns = 256
)

// manualRun is a connection of a pod that is named like the manual run of a CronJob.
type manualRun struct {
	c    alert.Case
	conn policy.Connection
}

// reportCase passes a case on for alerting, unless it belongs to the manual first run of a CronJob that review asks for.
// The edges of such a run are offered in review instead.
func (ob *Observer) reportCase(c *alert.Case, conn policy.Connection) {
	if ob.mayBeAdvisedRun(c) {
		select {
		case ob.manualRuns <- &manualRun{*c, conn}: // the flow log must not wait for the API server
			return
		default:
		}
	}
	ob.hooks.Report(*c, conn)
}

// mayBeAdvisedRun reports whether a connection that passed comes from a pod that claims to be the manual
// first run of a CronJob. Refused connections, Deny rules, metadata addresses and programs that were not in the image are
// always reported.
func (ob *Observer) mayBeAdvisedRun(c *alert.Case) bool {
	w := c.Client.Workload
	passed := c.Record.Event == flow.NewConnection && c.Outcome() != policy.Deny
	if w == nil || !passed || !declared.IsManualRun(w) {
		return false
	}
	byRule := func(s policy.SideDecision) bool { return s.Verdict != policy.Allow && s.Rule != "" }
	if c.Record.Time.Sub(w.Since) > advisedPeriod || byRule(c.Decision.Egress) || byRule(c.Decision.Ingress) {
		return false
	}
	since := ob.derivedBaseline.Load().services[w.Service].since
	firstRun := since.IsZero() || since.After(w.Since.Add(-startPeriod))
	refused := c.Server.Kind == identity.Pod && !c.Answered
	return firstRun && !refused && !isForeign(c.Process) && !flow.IsMetadata(c.Sighting.Key.Server)
}

// routineManualRuns checks the queued connections until ctx ends. It reports each one, unless its pod really is a run
// of a CronJob: the namespace has a CronJob of that name, and the pod has the labels of its template.
func (ob *Observer) routineManualRuns(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case run := <-ob.manualRuns:
			w := run.c.Client.Workload
			jobs, _, _ := ob.hooks.Manifests.CronJobs(ctx) // without the list, the connection is reported
			if !slices.ContainsFunc(jobs, func(job identity.Workload) bool { return isRunOf(w, &job) }) {
				ob.hooks.Report(run.c, run.conn)
			}
		}
	}
}

// isRunOf reports whether a pod has the name and the labels of a CronJob's template.
func isRunOf(pod, job *identity.Workload) bool {
	if job.Service != pod.Service {
		return false
	}
	template := labels.SelectorFromValidatedSet(labels.Set(job.Labels))
	return template.Matches(labels.Set(pod.Labels))
}
