package release

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// World is what exists before a release.
type World struct {
	content
	controllers map[string]string // by IngressClass or Gateway
	observed    []api.Edge
	upstreams   []api.Connection // see [api.Review.Upstreams]
	stateless   bool             // nothing is known of the services that run
	remembered  map[string]bool  // the services that have run
	published   map[string]bool  // the ports that are published, by the ID of their question

	unneeded callSet // the running workloads declare them and never made them, or make them under other names
	refused  callSet // in review

	modes map[string]api.ServiceMode // by service; nil without a daemon
}

// callSet is a set of calls whose field Reason is empty. A key without a port matches a call whose port is not known.
type callSet map[api.Dependency]bool

func newWorld() *World {
	return &World{remembered: map[string]bool{}, published: map[string]bool{}, unneeded: callSet{}, refused: callSet{}}
}

// FromFiles returns the world that policy files describe, and the manifests or the list of workloads among them.
func FromFiles(m *Manifests) (w *World, err error) {
	w = newWorld()
	w.content = m.content
	if w.policies, err = m.parsePolicies(); err != nil {
		return nil, err
	}
	if err := w.addListed(m.listed); err != nil {
		return nil, err
	}
	for _, p := range m.projects {
		p.addTo(&w.content, w.namespaceOf(p.Name))
	}

	w.unknowns = nil // they are not about the release
	w.stateless = len(w.workloads) == 0
	if w.stateless {
		w.lacks(`only the calls within the release are checked; add the output of "bulkhead workloads -o json" to --in-force`)
	}
	return w, nil
}

func (w *World) lacks(reason string) {
	w.unknowns.add(declared.UnknownState, "the running services", reason)
}

func (w *World) addListed(rows []api.Workload) error {
	workloads, services, err := offline.Identities(rows)
	for i, workload := range workloads {
		for _, port := range rows[i].Published {
			w.published[publishedQuestion(workload.Service, port)] = true
		}
	}
	w.workloads = append(workloads, w.workloads...)
	w.services = append(services, w.services...)
	return err
}

// has reports whether the set has a dependency on any of its ports.
func (s callSet) has(d dependency) bool {
	row := d.row()
	if s[row] || d.morePorts && s[anyPort(row)] {
		return true
	}
	return slices.ContainsFunc(d.ports, func(p identity.ContainerPort) bool {
		row.Protocol = p.Protocol.String()
		row.Port = p.Port
		return s[row]
	})
}

// FromDaemon queries the active policies, the workloads, their traffic and the controllers of routes.
func FromDaemon(ctx context.Context, c *api.Client) (*World, error) {
	w := newWorld()
	if err := w.loadPolicies(ctx, c); err != nil {
		return nil, err
	}
	graph, err := c.Graph(ctx)
	if err != nil {
		return nil, err
	}
	w.observed = graph.Edges
	for _, e := range graph.Edges {
		w.remembered[e.Client] = true
		w.remembered[e.Server] = true

		// Its rule may name addresses, which the made-up API server does not have.
		toAPI := e.Server == identity.APIServerName || e.Server == declared.APIService.String()
		if toAPI && e.Verdict == api.VerdictAllow {
			w.unneeded[api.Dependency{Client: e.Client, Server: identity.APIServerName}] = true
		}
		// An address in the settings may lead to a workload, as a published port does. The edge is checked instead.
		if vip, err := netip.ParseAddrPort(e.VIP); err == nil && e.Verdict == api.VerdictAllow {
			w.unneeded[api.Dependency{Client: e.Client, Server: vip.Addr().String(), Protocol: e.Protocol, Port: vip.Port()}] = true
		}
	}

	optional := []struct {
		name string
		load func(context.Context, *api.Client) error
	}{
		{"workloads", w.loadWorkloads},
		{"modes", w.loadModes},
		{"review decisions", w.loadReview},
		{"controllers of routes", w.loadControllers},
	}
	for _, part := range optional {
		err := part.load(ctx, c)
		switch {
		case api.HasCode(err, api.Denied):
			w.lacks("your role cannot read the " + part.name + ", so the check lacks them")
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
			key := policy.Key{Kind: row.Kind, Namespace: row.Namespace, Name: row.Name}
			w.lacks(fmt.Sprintf("%s cannot be read and is ignored; correct it if it is invalid, or use a newer program", key))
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
	return w.addListed(rows)
}

// loadModes reads the modes. They also show the services of Compose projects that have ended without a connection, such as
// a setup step.
func (w *World) loadModes(ctx context.Context, c *api.Client) error {
	rows, err := c.Modes(ctx)
	w.modes = map[string]api.ServiceMode{}
	for _, row := range rows {
		w.modes[row.Service] = row
		if row.Project != "" { // known only from a container
			w.remembered[row.Service] = true
		}
	}
	return err
}

func (w *World) loadReview(ctx context.Context, c *api.Client) error {
	review, err := c.Review(ctx)
	w.upstreams = review.Upstreams
	for _, d := range review.Unseen {
		d.Reason = ""
		w.unneeded[d] = true
		w.unneeded[anyPort(d)] = true
	}
	for _, e := range review.Held {
		if e.State == "refused" {
			for _, server := range append(e.Names, e.Server) {
				d := api.Dependency{Client: e.Client, Server: server, Protocol: e.Protocol, Port: e.Port}
				w.refused[d] = true
				w.refused[anyPort(d)] = true
			}
		}
	}
	return err
}

func (w *World) loadControllers(ctx context.Context, c *api.Client) error {
	list, err := c.Routes(ctx)
	for _, note := range list.Notes {
		w.lacks(note)
	}
	w.controllers = list.Controllers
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
