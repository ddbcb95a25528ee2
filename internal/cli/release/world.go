package release

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// World is what exists before a release.
type World struct {
	policies    []policy.Policy
	workloads   []identity.Workload
	services    []identity.KubeService
	pods        []corev1.Pod
	routes      []routes.Object
	controllers map[string]identity.Service // by IngressClass or Gateway
	observed    []api.Edge
	notes       []string

	// unneeded has the calls that the release need not allow: those that were refused in review, and those that the running
	// workloads already declare but never made. The field Reason of the keys is empty.
	unneeded map[api.Dependency]bool
}

// FromFiles returns the world that policy files describe, and the manifests or the list of workloads among them.
func FromFiles(m *Manifests) (*World, error) {
	policies, err := m.policies()
	if err != nil {
		return nil, err
	}
	workloads, services, err := offline.Identities(m.listed)
	w := &World{
		policies: policies, pods: m.pods, routes: m.routes,
		workloads: append(workloads, m.workloads...), services: append(services, m.Inventory.Services...),
	}
	if len(w.workloads) == 0 {
		w.notes = append(w.notes, "only the calls within the release are checked; to include other services, add the output of "+
			"\"bulkhead workloads -o json\" to --in-force")
	}
	return w, err
}

// FromDaemon queries the active policies, the workloads, their traffic and the controllers of routes.
func FromDaemon(ctx context.Context, c *api.Client) (*World, error) {
	w := &World{controllers: map[string]identity.Service{}, unneeded: map[api.Dependency]bool{}}
	if err := w.loadPolicies(ctx, c); err != nil {
		return nil, err
	}
	graph, err := c.Graph(ctx)
	if err != nil {
		return nil, err
	}
	w.observed = graph.Edges
	optional := []struct {
		name string
		load func(context.Context, *api.Client) error
	}{
		{"workloads", w.loadWorkloads},
		{"review decisions", w.loadReview},
		{"controllers of routes", w.loadControllers},
	}
	for _, part := range optional {
		err := part.load(ctx, c)
		switch {
		case api.HasCode(err, api.Denied):
			w.notes = append(w.notes, "your role cannot read the "+part.name+", so the check lacks them")
		case api.HasCode(err, api.NotFound): // an older daemon lacks this endpoint
		case err != nil:
			return nil, err
		}
	}
	return w, nil
}

func (w *World) loadPolicies(ctx context.Context, c *api.Client) error {
	rows, err := c.Policies(ctx)
	for _, row := range rows {
		if row.Mode == "shadow" {
			continue
		}
		list, err := policy.Parse(row.Name, []byte(row.YAML))
		if err != nil || len(list) != 1 {
			w.notes = append(w.notes, fmt.Sprintf("the %s %s cannot be read and is ignored; use a newer program", row.Kind, row.Name))
			continue
		}
		p := list[0]
		p.Namespace = row.Namespace
		p.Source = "" // it is in no file of this machine
		w.policies = append(w.policies, p)
	}
	return err
}

func (w *World) loadWorkloads(ctx context.Context, c *api.Client) error {
	rows, err := c.Workloads(ctx)
	if err != nil {
		return err
	}
	w.workloads, w.services, err = offline.Identities(rows)
	return err
}

func (w *World) loadReview(ctx context.Context, c *api.Client) error {
	review, err := c.Review(ctx)
	for _, d := range review.Unseen {
		d.Reason = ""
		w.unneeded[d] = true
	}
	for _, e := range review.Held {
		if e.State == "refused" {
			w.unneeded[api.Dependency{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}] = true
		}
	}
	return err
}

func (w *World) loadControllers(ctx context.Context, c *api.Client) error {
	list, err := c.Routes(ctx)
	w.notes = append(w.notes, list.Notes...)
	for parent, name := range list.Controllers {
		if service, err := identity.ParseService(name); err == nil {
			w.controllers[parent] = service
		}
	}
	return err
}

// namespaceOf returns the namespace of a project's containers, which is a setting of the daemon.
func (w *World) namespaceOf(projectName string) string {
	for i := range w.workloads {
		if w.workloads[i].Labels[projectLabel] == projectName {
			return w.workloads[i].Namespace
		}
	}
	for i := range w.policies {
		if p := &w.policies[i]; p.Namespace != "" && p.Spec.PodSelector.MatchLabels[projectLabel] == projectName {
			return p.Namespace
		}
	}
	return policy.DefaultNamespace
}
