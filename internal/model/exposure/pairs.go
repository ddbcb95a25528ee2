package exposure

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// gate has the ports that one end lets pass for each pod, under its mode.
type gate struct {
	named map[*effect.Party]portset.Set
	rest  portset.Set
}

func (e *end) gate() gate {
	if e.unenforced() != "" {
		return gate{rest: portset.All}
	}
	g := gate{named: map[*effect.Party]portset.Set{}, rest: e.allowed(e.survey.universe.Stranger)}
	for _, peer := range e.peers {
		if peer.IsService() {
			g.named[peer] = e.allowed(peer)
		}
	}
	return g
}

func (g gate) ports(peer *effect.Party) portset.Set {
	if ports, named := g.named[peer]; named {
		return ports
	}
	return g.rest
}

// member is a service with the gates of its parties.
type member struct {
	service         identity.Service
	row             *api.ServiceExposure // nil unless it is selected
	counted         bool                 // in the totals
	parties         []*effect.Party
	ingress, egress []gate
}

// countPairs counts the pairs that can connect, in total and in the row of each selected service. The totals of a
// project have only the pairs of its own services.
func (s *survey) countPairs(rows map[identity.Service]*api.ServiceExposure, r api.ExposureRequest) api.ServicePairs {
	isProject := r.Namespace != "" && s.Services.IsProject(r.Namespace)
	counted, others := 0, 0 // the others are counted, but not selected
	var all, selected []*member
	byService := map[identity.Service]*member{}
	for _, service := range s.services {
		m := &member{service: service, row: rows[service], parties: s.universe.Of(service)}
		for _, p := range m.parties {
			m.ingress = append(m.ingress, s.end(p, policy.Ingress).gate())
			m.egress = append(m.egress, s.end(p, policy.Egress).gate())
		}
		m.counted = !isProject || m.row != nil || s.Services.Contains(r.Namespace, service)
		if m.counted {
			counted++
			if m.row == nil {
				others++
			}
		}
		byService[service] = m
		all = append(all, m)
		if m.row != nil {
			selected = append(selected, m)
		}
	}

	out := api.ServicePairs{All: counted*(counted-1) - others*(others-1)}
	for _, client := range all {
		servers := all
		if client.row == nil {
			servers = selected
		}
		for _, server := range client.candidates(servers, byService) {
			ports := client.reaches(server)
			if len(ports) == 0 {
				continue
			}
			client.note(policy.Egress, server, ports, r.Details)
			server.note(policy.Ingress, client, ports, r.Details)
			if client.counted && server.counted {
				out.Connect++
				if !s.hasCalled(client, server) {
					out.Never++
				}
			}
		}
	}
	return out
}

// candidates returns the servers that a client's rules name, or all of them if it may call pods that no rule names.
func (m *member) candidates(all []*member, byService map[identity.Service]*member) (out []*member) {
	named := map[identity.Service]bool{}
	for _, g := range m.egress {
		if len(g.rest) > 0 {
			return all
		}
		for p := range g.named {
			named[p.Workload.Service] = true
		}
	}
	for _, service := range resolve.SortedServices(named) {
		if server := byService[service]; server != nil && (m.row != nil || server.row != nil) {
			out = append(out, server)
		}
	}
	return out
}

// reaches returns the ports on which some workload of a client reaches some workload of another service.
func (m *member) reaches(server *member) (out portset.Set) {
	if m == server {
		return nil
	}
	for i, from := range m.parties {
		for j, to := range server.parties {
			out = append(out, m.egress[i].ports(to).And(server.ingress[j].ports(from))...)
		}
	}
	return portset.Union(out)
}

func (m *member) note(d policy.Direction, peer *member, ports portset.Set, details bool) {
	if m.row == nil {
		return
	}
	side := Side(m.row, d)
	side.Services++
	if details {
		side.Peers = append(side.Peers, api.Reach{Service: peer.parties[0].Name, Ports: ports.Text()})
	}
}

func (s *survey) hasCalled(client, server *member) bool {
	uses := s.trafficOf(client.service, policy.Egress).byName[server.parties[0].Name]
	return slices.ContainsFunc(uses, func(u use) bool { return u.edge.Passed() > 0 })
}

// Summary describes what enforcement has gained. hasExcess reports whether a service has excess permissions. If none
// has, the summary says why pairs that never connected still can.
func Summary(p api.ServicePairs, hasExcess bool) string {
	text := fmt.Sprintf("%s of services can connect (%d without any policy)", count.Of(p.Connect, "pair", "pairs"), p.All)
	switch {
	case p.All == 0:
		return "there is no pair of services to count"
	case p.Connect == 0:
		return text
	case p.Never == 0:
		return text + ", and all of them did"
	case hasExcess:
		return fmt.Sprintf("%s; %d of them never did", text, p.Never)
	}
	return fmt.Sprintf("%s; %d of them never did, but need no change: you chose their rules, or such calls are expected", text, p.Never)
}
