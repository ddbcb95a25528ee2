package exposure

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// meshLimit describes the tunnel of an ambient mesh.
const meshLimit = "in an ambient mesh, a peer that may use the tunnel on TCP/15008 reaches every TCP port; " +
	"only the mesh's own policy can restrict those"

// proxyLimit describes the exception for a service that is closed to its host.
const proxyLimit = "while clients reach a published port through docker-proxy, this host can call that port too"

// limits returns what applies to all services.
func (s *survey) limits() (out []string) {
	out = s.nodeLimits()
	if open := s.withOpenLookups(); len(open) > 0 {
		out = append(out, "data can leave in DNS lookups, which are not restricted for "+count.List(open, 5))
	}
	var tried []string // those that were not selected count too, because they may call the others
	for _, t := range s.State.Policies.Trials(s.Now) {
		tried = append(tried, s.universe.Words.Name(t.Service))
	}
	if len(tried) > 0 {
		out = append(out, "until its trial ends, "+count.List(tried, 5)+" may call any service and any address")
	}
	if names := s.inQuarantine(); len(names) > 0 {
		out = append(out, "in quarantine, and shown with the permissions that return with the release: "+count.List(names, 5))
	}
	return out
}

// inQuarantine returns the quarantined services and workloads. Those that were not selected count too, because they may be peers.
func (s *survey) inQuarantine() (names []string) {
	for _, o := range s.State.Ordered.List() {
		names = append(names, o.Shown(s.State.View))
	}
	for id := range s.State.Quarantines {
		if w := s.State.View.Workload(id); w != nil && !s.State.Ordered.Covers(w) {
			names = append(names, directory.WorkloadName(w))
		}
	}
	return ordered.Union(names)
}

// withOpenLookups returns the selected services that may look up any name.
func (s *survey) withOpenLookups() (names []string) {
	for service := range s.selected {
		if s.lookupsOf(service) == nil {
			names = append(names, s.universe.Words.InSentence(service))
		}
	}
	slices.Sort(names)
	return names
}

// lookupsOf returns the names that a service may look up, or nil if some workload of it may look up all.
func (s *survey) lookupsOf(service identity.Service) *api.LookupExposure {
	out := &api.LookupExposure{Names: []string{}}
	for _, p := range s.universe.Of(service) {
		rules := s.State.WithoutQuarantines().LookupsOf(p.Workload)
		if !rules.Enforced() {
			return nil
		}
		out.Names = slices.AppendSeq(out.Names, maps.Keys(rules.Active.Names))
	}
	slices.Sort(out.Names)
	out.Names = slices.Compact(out.Names)
	return out
}

func (s *survey) limitsOf(service identity.Service) (out []string) {
	if slices.ContainsFunc(s.universe.Of(service), func(p *effect.Party) bool { return declared.InMesh(p.Workload) }) {
		out = append(out, meshLimit)
	}
	publishes := slices.ContainsFunc(s.universe.Of(service), func(p *effect.Party) bool { return len(p.Workload.HostPorts) > 0 })
	if publishes && s.universe.Words.Containers() && !s.opensToNode(service) {
		out = append(out, proxyLimit)
	}
	out = append(out, s.imageLimits()[service]...)
	var reachable []string
	for _, p := range s.universe.Of(service) {
		reachable = append(reachable, s.State.Unfiltered(p.Workload, s.State.DeniedBackendsOf(p.Workload))...)
	}
	out = append(out, ordered.Union(reachable)...)
	if p := s.Protection[service]; p.Status == api.ProtectionUnconfirmed {
		out = append(out, "its active rules may differ: "+p.Reason)
	}
	return out
}

// ServiceLimits describes the limits of single services, each once with the services that have it.
func ServiceLimits(list []api.ServiceExposure, show func(service string) string) (out []string) {
	services := map[string][]string{}
	for _, s := range list {
		for _, limit := range s.Limits {
			services[limit] = append(services[limit], show(s.Service))
		}
	}
	for _, limit := range slices.Sorted(maps.Keys(services)) {
		out = append(out, count.List(ordered.Union(services[limit]), 5)+": "+limit)
	}
	return out
}

// OnTheWire returns the connection that policies see for a call, and notes on what they cannot stop.
func OnTheWire(view *identity.View, set *policy.Set, c policy.Connection) (policy.Connection, []string) {
	client, server := c.Client.Workload, c.Server.Workload
	if c.Protocol == identity.TCP && declared.InMesh(client) && declared.InMesh(server) {
		c.Port = declared.TunnelPort
		return c, []string{"this is the verdict for the tunnel: " + meshLimit}
	}
	fromNode := c.Client.Kind == identity.Node || (client != nil && client.HostNetwork)
	if fromNode && isPod(c.Server) && isOpenToNode(view, set, server) {
		words := directory.WordsOf(view)
		return c, []string{nodeLimit(words) + "; to restrict that: " + command.CloseNode(words.Service(server.Service)).String()}
	}
	return c, nil
}
