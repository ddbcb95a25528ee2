package team

import (
	"cmp"
	"context"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
)

// Exposure implements api.PathExposure for one namespace.
func (g *Graphs) Exposure(ctx context.Context, r api.ExposureRequest) (api.Exposure, error) {
	for i, service := range r.Services {
		namespace, _, _ := strings.Cut(service, "/")
		if i > 0 && namespace != r.Namespace {
			return api.Exposure{}, g.refuse("without them, name the services of one namespace")
		}
		r.Namespace = namespace
	}
	n, err := g.load(ctx, cmp.Or(r.Namespace, g.Namespace()))
	if err != nil {
		return api.Exposure{}, err
	}
	r.Namespace = n.name

	in := &exposure.Input{State: n.state, Edges: n.edges, Unseen: n.unseen, Gaps: n.gaps, Now: n.now, OnlySelected: true}
	in.Services = n.directory()
	in.Generator = flow.Options{
		Nodes:     n.observers,
		Listening: map[identity.Service][]identity.ContainerPort{},
		Profiles:  map[identity.Service]flow.Profile{},
	}
	for id, s := range n.services {
		in.Generator.Listening[id] = s.Listening
		if s.Profile != nil {
			in.Generator.Profiles[id] = *s.Profile
		}
	}

	out, err := exposure.Of(in, r)
	out.Limits = append(out.Limits, "your role sees only the policies and the pairs of services within "+n.name+
		"; cluster-wide policies may allow or deny more")
	out.Limits = append(out.Limits, addressGroups(n.policies)...)
	return out, err
}
