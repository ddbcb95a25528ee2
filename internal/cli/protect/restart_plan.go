package protect

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// planRestarts collects the restarts that the blockers need, so that the user can run them together.
func (r *run) planRestarts(ctx context.Context) {
	needed := map[string]bool{}
	for _, s := range r.Report.Services {
		for _, b := range s.Waits() {
			if rollout.IsRestart(b) {
				needed[b.Commands[0]] = true
			}
		}
	}
	for _, m := range r.Facts.Modes {
		commands := r.Facts.Restart(m.Service, r.Opts.Kubernetes)
		if len(commands) == 0 || !needed[commands[0]] {
			continue
		}
		delete(needed, commands[0]) // list each command once
		r.Report.Restarts = append(r.Report.Restarts, rollout.Restart{
			Service: m.Service, Command: commands[0], Downtime: r.causesDowntime(ctx, m.Service), UnderWay: r.isRollingOut(ctx, m.Service),
		})
	}
	r.noteNewStarts(ctx)
}

// noteNewStarts marks the restarts that have happened since the facts were read, as while the user answered a question.
// It must follow [run.isRollingOut], so that a rollout cannot end unnoticed between the two.
func (r *run) noteNewStarts(ctx context.Context) {
	if len(r.Report.Restarts) == 0 || r.env.Kube == nil {
		return
	}
	ctx = api.WithReportsSince(ctx, time.Now()) // the command's survey is older than such a start
	now, _ := r.client.Learning(ctx)            // on an error, the advice rests on the earlier facts
	for i, x := range r.Report.Restarts {
		hasStarted := func(s api.ServiceLearning) bool { return s.Service == x.Service && s.StartSeen }
		if !r.Facts.Learning[x.Service].StartSeen && slices.ContainsFunc(now.Services, hasStarted) {
			r.Report.Restarts[i].UnderWay = true
		}
	}
}

// causesDowntime reports whether a restart may make a service unavailable. Only a Deployment declares that its pods are
// interchangeable, and waits for a new one. The clients of a StatefulSet, a DaemonSet or several containers may depend on
// one of them.
func (r *run) causesDowntime(ctx context.Context, service string) bool {
	hasOtherOwner := func(w api.Workload) bool {
		return w.Service == service && w.Labels[appsv1.DefaultDeploymentUniqueLabelKey] == ""
	}
	if r.env.Kube == nil || slices.ContainsFunc(r.Facts.Workloads, hasOtherOwner) {
		return true
	}
	namespace, name := rollout.Split(service)
	var d appsv1.Deployment
	err := r.env.Kube.Get(ctx, "/apis/apps/v1/namespaces/"+namespace+"/deployments/"+url.PathEscape(name), &d)
	return err != nil || stopsAllPods(&d)
}

// isRollingOut reports whether the controller of a service is replacing its pods, as it does right after a restart.
func (r *run) isRollingOut(ctx context.Context, service string) bool {
	i := slices.IndexFunc(r.Facts.Workloads, func(w api.Workload) bool { return w.Service == service })
	if r.env.Kube == nil || i < 0 {
		return false
	}
	kind := restart.ControllerKind(r.Facts.Workloads[i].Labels)
	namespace, name := rollout.Split(service)
	var c controller
	return kind != "" && r.env.Kube.Get(ctx, "/apis/apps/v1/namespaces/"+namespace+"/"+kind+"s/"+url.PathEscape(name), &c) == nil && c.isRollingOut()
}

// controller has the fields of a Deployment, a StatefulSet or a DaemonSet that show the progress of a rollout.
type controller struct {
	Metadata struct{ Generation int64 }
	Spec     struct {
		Paused         bool
		UpdateStrategy struct {
			Type          string
			RollingUpdate struct{ Partition int }
		}
	}
	Status struct {
		ObservedGeneration                             int64
		Replicas, UpdatedReplicas                      int
		CurrentNumberScheduled, UpdatedNumberScheduled int
		CurrentRevision, UpdateRevision                string // of a StatefulSet; equal once its new pods are ready
	}
}

func (c *controller) isRollingOut() bool {
	if s := c.Spec.UpdateStrategy; c.Spec.Paused || s.Type == string(appsv1.OnDeleteStatefulSetStrategyType) || s.RollingUpdate.Partition > 0 {
		return false // old pods stay until the user acts
	}
	s := c.Status
	hasOldPods := s.UpdatedReplicas < s.Replicas || s.UpdatedNumberScheduled < s.CurrentNumberScheduled
	return s.ObservedGeneration < c.Metadata.Generation || hasOldPods || s.CurrentRevision != s.UpdateRevision
}

// stopsAllPods reports whether a restart of a Deployment may leave none of its pods serving. The successor of a single
// pod has neither its data nor its clients, however early it is ready.
func stopsAllPods(d *appsv1.Deployment) bool {
	rolling := d.Spec.Strategy.RollingUpdate
	if rolling == nil || d.Spec.Replicas == nil || *d.Spec.Replicas < 2 {
		return true
	}
	replicas := int(*d.Spec.Replicas)
	unavailable, err := intstr.GetScaledValueFromIntOrPercent(rolling.MaxUnavailable, replicas, false)
	if err != nil {
		return true
	}
	if surge, _ := intstr.GetScaledValueFromIntOrPercent(rolling.MaxSurge, replicas, true); surge == 0 {
		unavailable = max(unavailable, 1) // as in the Deployment controller
	}
	return unavailable >= replicas
}

// addRestarts adds one command for the restarts without downtime, and one for the others.
func (r *run) addRestarts(s *Summary) {
	byDowntime := map[bool][]string{}
	for _, x := range r.Report.Restarts {
		if x.UnderWay {
			s.Restarting = append(s.Restarting, r.Facts.Words.Name(x.Service))
		} else {
			byDowntime[x.Downtime] = append(byDowntime[x.Downtime], x.Service)
		}
	}
	s.RestartCost = r.Facts.RestartCost(slices.Concat(byDowntime[false], byDowntime[true]), r.Opts.Kubernetes)
	for _, downtime := range []bool{false, true} {
		if services := byDowntime[downtime]; len(services) > 0 {
			line := strings.Join(r.Facts.RestartAll(services, r.Opts.Kubernetes), " && ")
			s.Restarts = append(s.Restarts, RestartGroup{downtime, []advice.Advice{{Command: line, Purpose: advice.Restart, Services: services}}})
		}
	}
}
