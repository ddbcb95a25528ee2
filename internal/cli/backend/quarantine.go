package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// A quarantine by name is an annotation of its Namespace, so it needs the same right as a mode and outlasts all nodes. The
// daemons keep those of alerts, which an acknowledgement must end, and signed ones.

// quarantine implements POST on api.PathQuarantines.
func (b *Cluster) quarantine(ctx context.Context, r api.QuarantineRequest) (api.QuarantineResult, error) {
	if r.Signed != "" {
		return b.daemon.Quarantine(ctx, r)
	}
	dry := r
	dry.DryRun = true
	preview, err := b.daemon.Quarantine(ctx, dry) // sets b.graphs if RBAC denies it
	if b.IsTeam() {
		r, preview, err = b.previewAsTeam(ctx, r)
	}
	if err != nil {
		return preview, err
	}

	var lifted []state.QuarantineOrder
	if r.Alert != "" {
		for _, q := range preview.Quarantines {
			dry.Workloads = append(dry.Workloads, q.Name)
		}
		_, err = b.annotate(ctx, dry, preview) // only checks the right
	} else {
		lifted, err = b.annotate(ctx, r, preview)
	}
	preview.NotFound = stillNotFound(preview, lifted)
	fragile := b.replacementWarnings(ctx, r)
	preview.Warnings = append(preview.Warnings, fragile...)
	if b.IsTeam() && len(preview.NotFound) > 0 {
		preview.Warnings = append(preview.Warnings, "only administrators can see and lift the quarantines that are not stored in the Namespace")
	}
	switch {
	case err != nil || r.DryRun || b.IsTeam() && len(preview.NotFound) == len(preview.Quarantines):
		return preview, err
	case b.IsTeam():
		preview.Warnings = append(preview.Warnings, "it is stored in the Namespace, but only administrators can see whether the nodes have applied it")
		return preview, nil
	}

	// A lift also ends the quarantines that the daemons keep, unless that needs a signature.
	r.Stored = r.Alert == "" && !r.Lift
	out, err := b.daemon.Quarantine(ctx, r)
	if r.Alert == "" && r.Lift && api.HasCode(err, api.Denied) {
		r.Stored = true
		out, err = b.daemon.Quarantine(ctx, r)
	}
	if r.Alert == "" {
		for i := range out.Quarantines {
			out.Quarantines[i].Source = state.QuarantineByNamespace
		}
		out.Warnings = append(out.Warnings, fragile...)
		out.NotFound = stillNotFound(out, lifted)
		out.Clients, out.Ended = preview.Clients, preview.Ended // the daemon may have seen the annotation already
		err = withSuffix(err, "; the change is stored in the Namespace")
	}
	return out, err
}

// stillNotFound returns the field NotFound of a result, without the targets for which a Namespace had an order. A daemon may
// not have received that order yet, or may have received its removal already.
func stillNotFound(r api.QuarantineResult, lifted []state.QuarantineOrder) (names []string) {
	for _, q := range r.Quarantines {
		target, _ := state.ParseQuarantineTarget(q.Kind, q.Name) // it is the name of an order
		if slices.Contains(r.NotFound, q.Name) && !slices.ContainsFunc(lifted, target.Includes) {
			names = append(names, q.Name)
		}
	}
	return names
}

// replacementWarnings names the Namespaces of a request that a controller overwrites as a whole, which lifts their quarantines.
func (b *Cluster) replacementWarnings(ctx context.Context, r api.QuarantineRequest) (warnings []string) {
	if r.Lift || r.Alert != "" {
		return nil
	}
	orders, _ := state.QuarantineOrdersOf(r, time.Now()) // the request itself reports errors
	namespaces := map[string]bool{}
	for _, o := range orders {
		namespaces[o.Namespace] = true
	}
	for _, name := range slices.Sorted(maps.Keys(namespaces)) {
		live, err := b.get(ctx, namespaceObject(name))
		if err != nil || live == nil {
			continue
		}
		if tool := gitops.Replacer((*gitops.Object)(live)); tool != "" {
			warnings = append(warnings, fmt.Sprintf("%s replaces the Namespace %s at its next sync, which lifts this quarantine; "+
				"pause that sync, or remove Replace=true from the Namespace in your repository", tool, name))
		}
	}
	return warnings
}

// previewAsTeam previews a request from the ServiceGraphs. It returns the request with the workloads of its alert in
// place of that, because a team acknowledges none.
func (b *Cluster) previewAsTeam(ctx context.Context, r api.QuarantineRequest) (_ api.QuarantineRequest, out api.QuarantineResult, err error) {
	out = api.QuarantineResult{Lifted: r.Lift, Workloads: []api.QuarantinedWorkload{}}
	ofAlert := map[string]string{} // the service of each workload
	if r.Alert != "" {
		alerts, err := b.daemon.Alerts(ctx, "", 0)
		for _, raw := range alerts {
			var a alert.Alert
			if json.Unmarshal(raw, &a) == nil && a.ID == r.Alert && a.Client.Workload != "" {
				r.Workloads = ordered.Union(r.Workloads, []string{a.Client.Workload})
				ofAlert[a.Client.Workload] = a.Client.Service
			}
		}
		if err != nil {
			return r, out, err
		}
		r.Alert = ""
	}

	orders, err := state.QuarantineOrdersOf(r, time.Now())
	if err != nil {
		return r, out, err
	}
	services := slices.Clone(r.Services)
	for _, o := range orders {
		o.InNamespace = true
		if o.Kind == api.QuarantineOfWorkload {
			o.Service = cmp.Or(ofAlert[o.String()], b.serviceOf(ctx, o.Namespace, o.Name))
			services = append(services, o.Service)
		}
		out.Quarantines = append(out.Quarantines, o.Row())
		if !r.Lift {
			continue
		}
		if !slices.Contains(r.Services, o.Service) && b.hasServiceQuarantine(ctx, o) {
			problem := state.RemainsInNamespace(o.Service)
			out.Workloads = append(out.Workloads, api.QuarantinedWorkload{Name: o.String(), Service: o.Service, Problem: problem})
		} else { // a team can lift only the orders of its Namespace, which are read later
			out.NotFound = append(out.NotFound, o.String())
		}
	}

	if r.Lift {
		out.Ended = b.endedPods(ctx, orders)
	} else {
		out.Fronts = b.frontsAsTeam(ctx, orders)
	}

	graph, err := b.daemon.Graph(ctx)
	for _, e := range graph.Edges {
		if !r.Lift && slices.Contains(services, e.Server) && e.Client != "node" && e.Verdict != api.VerdictDeny {
			out.Clients = ordered.Union(out.Clients, []string{e.Client})
		}
	}
	return r, out, err
}

// hasServiceQuarantine reports whether an order is for a pod whose Namespace has a quarantine of its whole service.
func (b *Cluster) hasServiceQuarantine(ctx context.Context, pod state.QuarantineOrder) bool {
	if pod.Kind != api.QuarantineOfWorkload {
		return false
	}
	list, _, _ := b.annotatedQuarantines(ctx, pod.Namespace) // the write reports a failure
	return slices.ContainsFunc(list, func(o state.QuarantineOrder) bool {
		return o.Kind == api.QuarantineOfService && o.Includes(pod)
	})
}

// servicesIn returns the services of a namespace, or none if they are unknown.
func (b *Cluster) servicesIn(ctx context.Context, namespace string) []api.Service {
	list, _ := b.daemon.Services(ctx, namespace) // resolving the names of the request has reported a failure
	return list
}

// serviceOf returns the service of a pod, or "" if that is unknown.
func (b *Cluster) serviceOf(ctx context.Context, namespace, pod string) string {
	for _, s := range b.servicesIn(ctx, namespace) {
		if slices.Contains(s.Workloads, pod) {
			return s.Name
		}
	}
	return ""
}

// annotate writes the services and workloads of a request to their Namespaces. Its preview has the services of those
// workloads, and the ended ones that a lift includes. It returns the orders that it has lifted.
func (b *Cluster) annotate(ctx context.Context, r api.QuarantineRequest, preview api.QuarantineResult) (lifted []state.QuarantineOrder, err error) {
	r.Workloads = slices.Concat(r.Workloads, preview.Ended)
	orders, err := state.QuarantineOrdersOf(r, time.Now().UTC().Truncate(time.Millisecond))
	if err != nil {
		return nil, err
	}
	who := b.kube.User(ctx)
	byNamespace := map[string][]state.QuarantineOrder{}
	for _, o := range orders {
		o.Who = who
		if i := slices.IndexFunc(preview.Quarantines, func(q api.Quarantine) bool { return q.Kind == o.Kind && q.Name == o.String() }); i >= 0 {
			o.Service = preview.Quarantines[i].Service
		}
		byNamespace[o.Namespace] = append(byNamespace[o.Namespace], o)
		if !o.Lift || o.Kind != api.QuarantineOfService {
			continue
		}
		for _, s := range b.servicesIn(ctx, o.Namespace) {
			for _, pod := range s.Workloads {
				if s.Name == o.String() {
					lift := o
					lift.Kind, lift.Name, lift.Service = api.QuarantineOfWorkload, pod, s.Name
					byNamespace[o.Namespace] = append(byNamespace[o.Namespace], lift)
				}
			}
		}
	}

	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		const maxAttempts = 5
		removed, err := b.patchQuarantines(ctx, namespace, byNamespace[namespace], r.DryRun)
		for attempt := 1; api.HasCode(err, api.Conflict) && attempt < maxAttempts; attempt++ {
			removed, err = b.patchQuarantines(ctx, namespace, byNamespace[namespace], r.DryRun)
		}
		var refusal *api.Error
		if errors.As(err, &refusal) && refusal.Code == api.Denied {
			return nil, api.Errorf(api.Denied, "%v; like a mode, a quarantine needs the right to patch the Namespace %s; ask an administrator", err, namespace)
		} else if err != nil {
			return nil, err
		}
		lifted = append(lifted, removed...)
	}
	return lifted, nil
}

// patchQuarantines edits the annotation of one Namespace. It fails if that has changed since it was read. Tools such as
// Argo CD and Flux keep the keys of [permanentManager], so it is written even if they manage the Namespace.
//
// A lift first replaces its entry, so that the daemons learn its author. A second write then removes it.
func (b *Cluster) patchQuarantines(ctx context.Context, namespace string, orders []state.QuarantineOrder, dryRun bool) (lifted []state.QuarantineOrder, err error) {
	list, version, err := b.annotatedQuarantines(ctx, namespace)
	if err != nil {
		return nil, err
	}
	for _, o := range orders {
		isReplaced := func(old state.QuarantineOrder) bool { return old.QuarantineTarget == o.QuarantineTarget }
		if o.Lift {
			i := slices.IndexFunc(list, isReplaced)
			if i < 0 {
				continue
			}
			o.Service = cmp.Or(o.Service, list[i].Service)
			lifted = append(lifted, o)
		}
		list = append(slices.DeleteFunc(list, isReplaced), o)
	}
	if len(list) > state.MaxQuarantines {
		return nil, api.Errorf(api.BadRequest, "more than %d quarantines in namespace %s; lift some, or quarantine whole services", state.MaxQuarantines, namespace)
	}

	var value any // null removes the annotation
	if len(list) > 0 {
		text, _ := json.Marshal(list) // strings and times
		value = string(text)
	}
	metadata := map[string]any{"resourceVersion": version, "annotations": map[string]any{kube.QuarantineAnnotation: value}}
	r := restclient.Request{
		Path: namespaceObject(namespace).path(), Query: url.Values{"fieldManager": {permanentManager}},
		Patch: types.MergePatchType, Body: map[string]any{"metadata": metadata},
	}
	if dryRun {
		r.Query.Set("dryRun", metav1.DryRunAll)
	}
	err = b.kube.Do(ctx, r, nil)
	if err == nil && !dryRun && len(lifted) > 0 {
		_, _ = b.patchQuarantines(ctx, namespace, nil, false) // after an error, the next change removes the lift
	}
	return lifted, err
}

// annotatedQuarantines returns the orders of a Namespace that apply now, and its resource version.
func (b *Cluster) annotatedQuarantines(ctx context.Context, namespace string) (list []state.QuarantineOrder, version string, err error) {
	var live object
	if err := b.kube.Get(ctx, namespaceObject(namespace).path(), &live); err != nil {
		return nil, "", err
	}
	if list, err = state.ParseQuarantines(namespace, live.Annotations[kube.QuarantineAnnotation]); err != nil {
		return nil, "", api.Errorf(api.BadRequest, "%v; correct or remove it", err)
	}
	return slices.DeleteFunc(list, func(o state.QuarantineOrder) bool { return !o.AppliesAt(time.Now()) }), live.ResourceVersion, nil
}

// quarantines implements GET on api.PathQuarantines. A team gets those of its Namespace.
func (b *Cluster) quarantines(ctx context.Context) (api.Quarantines, error) {
	out, err := b.daemon.Quarantines(ctx) // sets b.graphs if RBAC denies it
	if !b.IsTeam() {
		return out, err
	}
	list, _, err := b.annotatedQuarantines(ctx, b.options.Scope())
	out = api.Quarantines{Quarantines: []api.Quarantine{}}
	for _, o := range list {
		out.Quarantines = append(out.Quarantines, o.Row())
	}
	return out, err
}
