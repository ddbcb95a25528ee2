package patch

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rework has the writer make each rework, and records its result.
func (b *Builder) rework(list []api.Rework) {
	known := &evidence{b: b}
	for i := range list {
		done, err := b.Writer.Rework(&list[i], known)
		if err != nil {
			b.Patch.Reworked = append(b.Patch.Reworked, api.Reworked{Obstacle: err.Error()})
			continue
		}

		var out api.Reworked
		for _, e := range done.Edits {
			out.Policies = append(out.Policies, api.PolicyName(e.Key))
		}
		if replaces := len(list[i].Add)+len(list[i].Promote) > 0; replaces && b.request.Kubernetes {
			done.Added = append(done.Added, b.keepNarrowed(done.Edits, &out)...)
		}
		for _, x := range done.Added {
			out.Added = append(out.Added, exposure.Describe(b.words(), x.Service, x.Permission))
		}
		for _, x := range done.Withheld {
			_, ports := x.Text()
			gain := api.PermissionChange{Service: x.Service, Direction: x.Direction.String(), Peer: x.Denied, Gains: strings.Join(ports, "")}
			out.Withheld = append(out.Withheld, gain)
		}
		b.Patch.Reworked = append(b.Patch.Reworked, out)
	}
}

// keepNarrowed hands over the calls of the services whose NetworkPolicies lose rules by some edits. It adds its policies
// and the calls that they cannot express to a result, and returns the permissions that they add.
func (b *Builder) keepNarrowed(edits []permit.Edit, out *api.Reworked) []permit.Part {
	narrowed := b.Writer.NarrowedBy(edits)
	if len(narrowed) == 0 {
		return nil
	}
	h := b.Writer.NewHandover(b.remains)
	calls := b.handOver(h, func(s identity.Service) bool { return narrowed[s] })
	out.Stranded = slices.DeleteFunc(calls, func(c api.StrandedCall) bool { return c.Rule != api.RuleNone })
	for _, key := range h.Edited {
		if name := api.PolicyName(key); !slices.Contains(out.Policies, name) {
			out.Policies = append(out.Policies, name)
		}
	}
	return h.Added
}

// evidence implements [permit.Evidence].
type evidence struct {
	b       *Builder
	outside map[serviceEnd][]*flow.Edge // nil until it is needed
}

type serviceEnd struct {
	service   identity.Service
	direction policy.Direction
}

func (v *evidence) Workload(service string) (*identity.Workload, error) {
	end, err := v.b.end(service)
	if end.Workload == nil {
		return nil, cmp.Or(err, fmt.Errorf("%s: not a service", service))
	}
	return end.Workload, nil
}

func (v *evidence) Outside(s identity.Service, d policy.Direction) (out []policy.Connection) {
	if v.outside == nil {
		v.outside = map[serviceEnd][]*flow.Edge{}
		for i := range v.b.source.Edges {
			e := &v.b.source.Edges[i]
			end := serviceEnd{e.Client.Service, policy.Egress}
			if e.Client.Kind != identity.Pod {
				end = serviceEnd{e.Server.Service, policy.Ingress}
			}
			if e.Client.Kind != identity.Pod || e.Server.Kind != identity.Pod {
				v.outside[end] = append(v.outside[end], e)
			}
		}
	}

	for _, e := range v.outside[serviceEnd{s, d}] {
		out = append(out, connectionsOf(v.b.Writer.View, e, d)...)
	}
	return out
}
