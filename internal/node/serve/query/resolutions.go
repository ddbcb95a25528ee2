package query

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// resolutionsRequest asks a node what its workloads of a service know about the hosts that match a pattern.
type resolutionsRequest struct {
	Service identity.Service
	Pattern string
	Addr    netip.Addr `json:",omitzero"` // if it is valid, other addresses are omitted
}

func (q *Service) localResolutions(_ context.Context, r resolutionsRequest) ([]resolve.Resolution, error) {
	isOther := func(x resolve.Resolution) bool { return r.Addr.IsValid() && x.Addr != r.Addr }
	return slices.DeleteFunc(q.Dataplane.Resolutions(r.Service, r.Pattern), isOther), nil
}

// resolutions returns what the workloads of a service know about the hosts that match a pattern, on the nodes that answer.
func (q *Service) resolutions(ctx context.Context, view *identity.View, service identity.Service, pattern string) []resolve.Resolution {
	out := q.Dataplane.Resolutions(service, pattern)
	others := map[string]bool{}
	for _, w := range view.In(service.Namespace) {
		if w.Service == service && !w.Local && w.Node != "" && w.Node != q.Config.Node {
			others[w.Node] = true
		}
	}
	if len(others) > 0 && strings.Contains(pattern, ".") {
		remote, _ := q.remoteResolutions(ctx, view, others, resolutionsRequest{Service: service, Pattern: pattern})
		out = append(out, remote...)
	}
	return out
}

// remoteResolutions asks other nodes. Its results name each workload by the ID that it has in the view.
func (q *Service) remoteResolutions(ctx context.Context, view *identity.View, nodes map[string]bool,
	request resolutionsRequest) (out []resolve.Resolution, answered map[string]bool) {
	answered = map[string]bool{}
	q.calls.resolutions.GatherSome(ctx, func(node string) bool { return nodes[node] }, request, func(node string, list []resolve.Resolution) {
		answered[node] = true
		for _, r := range list {
			if w := view.Workload(node + "/" + r.Workload); w != nil { // it is known by gossip
				r.Workload = w.ID
			} else if pod := view.Find(request.Service.Namespace, r.Name); pod != nil && pod.Node == node { // by the Kubernetes API
				r.Workload = pod.ID
			}
			out = append(out, r)
		}
	})
	return out, answered
}

// remoteNames returns the names under which the clients on other nodes know an outside server, by the ID of the client.
//
// A client whose node does not answer gets the names of the others, and a note says so. Without any name, the pod of a dead node
// would make a call that every running pod may make appear denied.
func (q *Service) remoteNames(ctx context.Context, view *identity.View, clients []identity.Peer, server identity.Peer,
	notes *[]string) map[string][]string {
	nodes := map[string]bool{}
	request := resolutionsRequest{Pattern: policy.EveryName, Addr: server.Addr}
	for _, c := range clients {
		if w := c.Workload; w != nil && !view.IsHere(w) {
			nodes[w.Node] = true
			request.Service = w.Service
		}
	}
	if len(nodes) == 0 || server.Workload != nil || !server.Addr.IsValid() {
		return nil
	}

	names := map[string][]string{}
	list, answered := q.remoteResolutions(ctx, view, nodes, request)
	for _, r := range list {
		names[r.Workload] = r.Names
	}

	var known []string
	var silent []*identity.Workload
	for _, c := range clients {
		switch w := c.Workload; {
		case w == nil:
		case view.IsHere(w):
			known = ordered.Union(known, q.Dataplane.NamesKnown(c, server))
		case answered[w.Node]:
			known = ordered.Union(known, names[w.ID])
		default:
			silent = append(silent, w)
		}
	}
	if len(known) == 0 {
		return names
	}

	for _, w := range silent {
		if names[w.ID] = known; len(*notes) < maxNotes {
			*notes = append(*notes, fmt.Sprintf("%s did not answer, so %s is assumed to know %s under the names of the other replicas",
				w.Node, directory.WorkloadName(w), server.Addr))
		}
	}
	return names
}

// namedHost is the server of a call to a DNS name.
type namedHost struct {
	name  string
	known []resolve.Resolution // by any workload of the client's service
}

// hostFor returns what the service of a client knows about a server that may be a DNS name.
func (q *Service) hostFor(ctx context.Context, view *identity.View, client identity.Peer, server string) namedHost {
	h := namedHost{name: strings.ToLower(strings.TrimSuffix(server, "."))}
	_, notAddr := netip.ParseAddr(server)
	if client.Workload != nil && notAddr != nil && !strings.ContainsAny(server, "/:*?") {
		h.known = q.resolutions(ctx, view, client.Workload.Service, h.name)
	}
	return h
}

// addrs returns the addresses that a new lookup would give a client: those of the latest answer to any replica, in the
// first family that the client has.
func (h namedHost) addrs(client *identity.Workload) (out []netip.Addr) {
	list := slices.DeleteFunc(slices.Clone(h.known), func(r resolve.Resolution) bool { return !r.Addr.IsValid() })
	if len(list) == 0 {
		return nil
	}
	latest := slices.MinFunc(list, func(a, b resolve.Resolution) int {
		return cmp.Or(ordered.CompareBool(a.Replaced, b.Replaced), b.Expires.Compare(a.Expires))
	})
	for _, r := range list {
		if r.Workload == latest.Workload && r.Replaced == latest.Replaced {
			out = append(out, r.Addr)
		}
	}

	out = ordered.Addrs(out)
	usable := func(a netip.Addr) bool {
		return slices.ContainsFunc(client.Addrs, func(own netip.Addr) bool { return own.Is4() == a.Is4() })
	}
	first := out[max(0, slices.IndexFunc(out, usable))]
	return slices.DeleteFunc(out, func(a netip.Addr) bool { return a.Is4() != first.Is4() })
}

// call returns a connection to an address of the host as a whole call. A replica that has not resolved the name yet does
// so before it connects, and then knows the address under the aliases that the others have received.
func (h namedHost) call(c policy.Connection) policy.Connection {
	isOwn := func(r resolve.Resolution) bool {
		return c.Client.Workload != nil && r.Workload == c.Client.Workload.ID && r.Addr == c.Server.Addr
	}
	resolved := slices.ContainsFunc(h.known, isOwn)

	others := c.Names
	for _, r := range h.known {
		if !r.SRV {
			others = ordered.Union(others, []string{r.Asked})
		}
		switch {
		case isOwn(r):
			others = ordered.Union(others, r.Names)
		case !resolved && r.Addr == c.Server.Addr:
			others = ordered.Union(others, r.Targets)
		}
	}
	c.Lookup = h.name
	c.Names = append([]string{h.name}, slices.DeleteFunc(slices.Clone(others), func(name string) bool { return name == h.name })...)
	return c
}

// strictestAddr returns the known address of a host for which a client gets the strictest verdict, with a note if there are
// several. The address is invalid if none is known.
func (q *Service) strictestAddr(view *identity.View, client identity.Peer, h namedHost,
	protocol identity.Protocol, port uint16) (_ netip.Addr, notes []string) {
	addrs := h.addrs(client.Workload)
	if len(addrs) == 0 {
		return netip.Addr{}, nil
	}
	current := q.Desired.Snapshot().At(view)
	denied := slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool {
		c := h.call(q.connection(view, client, view.Peer(a), protocol, port))
		return current.WithSet(current.Policies.Set).Decide(c).Verdict == policy.Allow
	})

	switch {
	case len(addrs) == 1:
	case len(denied) == 0 || len(denied) == len(addrs):
		notes = append(notes, fmt.Sprintf("%s has %d addresses; showing %s", h.name, len(addrs), addrs[0]))
	default:
		return denied[0], []string{fmt.Sprintf("policy denies %d of the %d addresses of %s; showing %s", len(denied), len(addrs), h.name, denied[0])}
	}
	return addrs[0], notes
}
