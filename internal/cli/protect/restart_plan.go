package protect

import (
	"context"
	"net/url"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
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
		restart := rollout.Restart{Service: m.Service, Command: commands[0], Downtime: r.causesDowntime(ctx, m.Service)}
		r.Report.Restarts = append(r.Report.Restarts, restart)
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

// Above manyRestarts, a command has only the first maxRestarts without --details.
const manyRestarts, maxRestarts = 20, 5

// printRestarts prints one command for the restarts without downtime, and one for the others.
func (r *run) printRestarts() {
	if len(r.Report.Restarts) > 0 {
		r.paragraph()
		r.out().Prose("Wait for the next deployment, or restart them, but %s.", rollout.RestartCost)
	}
	for _, downtime := range []bool{false, true} {
		var services []string
		for _, restart := range r.Report.Restarts {
			if restart.Downtime == downtime {
				services = append(services, restart.Service)
			}
		}
		if len(services) == 0 {
			continue
		}
		heading := "Without downtime:"
		if downtime {
			heading = "With downtime:"
		}
		n := len(services)
		if n > manyRestarts && !r.Opts.Details {
			n = min(n, maxRestarts)
		}
		r.out().Prose("%s", heading)
		r.printCommands([]string{strings.Join(r.Facts.RestartAll(services[:n], r.Opts.Kubernetes), " && ")})
		if n < len(services) {
			r.out().Item(indent, "For a command that restarts all %d, add --details.", len(services))
		}
	}
}
