package team

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// routes implements api.PathRoutes from the published calls of routes.
func (g *Graphs) routes(ctx context.Context, n *namespace) api.Routes {
	out := api.Routes{Routes: []api.Route{}, Notes: slices.Clone(n.gaps)}
	world := n.permanentWorld()
	published := map[string]bool{}

	for _, key := range n.keys() {
		e := n.published[key]
		if len(e.Routes) == 0 {
			continue
		}
		seen := resolve.SeenEdge(n.view, &e.Observed.Edge)
		d, _, known := world.Strictest(&seen)
		if !known {
			continue
		}

		call := patch.NameOf(key)
		backend := api.RouteBackend{
			Server:   call.Server,
			Protocol: call.Protocol,
			Port:     call.Port,
			Denied:   d.Verdict != policy.Allow,
			Refused:  e.Observed.Refused(),
		}
		for _, r := range e.Routes {
			published[r.Kind+" "+r.Name] = true
			out.Routes = append(out.Routes, api.Route{
				Kind: r.Kind, Namespace: n.name, Name: r.Name, Controller: call.Client, Backends: []api.RouteBackend{backend},
			})
		}
	}

	out.Notes = append(out.Notes, g.unknownRoutes(ctx, n.name, published)...)
	return out
}

// unknownRoutes describes the routes of a namespace that have no published call, and the kinds that cannot be listed.
func (g *Graphs) unknownRoutes(ctx context.Context, namespace string, published map[string]bool) (notes []string) {
	for _, kind := range routes.Kinds {
		if !(&routes.Object{Kind: kind.Name}).IsRoute() {
			continue
		}
		for _, version := range kind.Versions {
			group := "/apis/" + kind.Group + "/" + version
			err := restclient.List(ctx, g.Kube, group+"/namespaces/"+namespace+"/"+kind.Resource, func(o metav1.PartialObjectMetadata) {
				if !published[kind.Name+" "+o.Name] {
					notes = append(notes, fmt.Sprintf("it is unknown whether the %s %s/%s is allowed: it is new, or its controller or "+
						"backend is not known; try again in a minute, or ask a cluster administrator", kind.Name, namespace, o.Name))
				}
			})
			if api.HasCode(err, api.NotFound) || (err != nil && !g.mayServe(ctx, group, kind.Resource)) {
				continue
			}
			if err != nil {
				notes = append(notes, fmt.Sprintf("it is unknown whether further %s exist: %v", kind.Resource, err))
			}
			break
		}
	}
	return notes
}

// mayServe is false if the API server has no such resource. RBAC denies a request before it finds that out.
func (g *Graphs) mayServe(ctx context.Context, group, resource string) bool {
	var list metav1.APIResourceList
	if err := g.Kube.Get(ctx, group, &list); err != nil {
		return !api.HasCode(err, api.NotFound)
	}
	return slices.ContainsFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == resource })
}
