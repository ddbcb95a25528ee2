package sequence

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// crossing is a call that only one end denies before the change, and only the other after it. Each end alone may have
// either verdict in between, but they must not both allow it.
type crossing struct {
	client, server *subject
	ports          portset.Set
}

// passing returns the ports on which an end lets the packets of a peer pass.
func (e *end) passing(d policy.Direction, peer *effect.Party) portset.Set {
	return portset.Union(slices.Concat(e.allowed(d, peer, policy.Enforce)...))
}

// shift returns the ports that the whole change opens and closes for a peer.
func (s *subject) shift(d policy.Direction, peer *effect.Party) (gained, lost portset.Set) {
	was, will := s.first().passing(d, peer), s.last().passing(d, peer)
	return will.Without(was), was.Without(will)
}

// shifting returns the known services that gain a permission in a direction, and those that lose one.
func (p *planner) shifting(d policy.Direction) (gaining, losing []*subject) {
	for _, s := range p.subjects {
		if !s.isReal() || max(s.first().mode, s.last().mode) < policy.Enforce {
			continue
		}
		var gains, loses bool
		for _, peer := range s.peersAt(d) {
			if peer.Workload != nil {
				gained, lost := s.shift(d, peer)
				gains, loses = gains || len(gained) > 0, loses || len(lost) > 0
			}
		}

		if gains {
			gaining = append(gaining, s)
		}
		if loses {
			losing = append(losing, s)
		}
	}
	return gaining, losing
}

func (p *planner) crossings() (out []crossing) {
	seen := map[[2]*subject]bool{}
	pair := func(clients, servers []*subject) {
		for _, client := range clients {
			for _, server := range servers {
				opens, closes := client.shift(policy.Egress, server.Party)
				if len(opens)+len(closes) == 0 || seen[[2]*subject{client, server}] {
					continue
				}
				admits, refuses := server.shift(policy.Ingress, client.Party)
				if ports := opens.And(refuses).Or(closes.And(admits)); len(ports) > 0 {
					seen[[2]*subject{client, server}] = true
					out = append(out, crossing{client, server, ports})
				}
			}
		}
	}

	gainingClients, losingClients := p.shifting(policy.Egress)
	if len(gainingClients)+len(losingClients) == 0 {
		return nil
	}
	gainingServers, losingServers := p.shifting(policy.Ingress)
	pair(gainingClients, losingServers)
	pair(losingClients, gainingServers)
	return out
}

// gaps implements a condition. The node of either end may receive the write first.
func (c crossing) gaps(o *object, from int) []gap {
	var sent, admitted portset.Set
	for _, version := range []int{from, o.at} {
		o.at = version
		sent = sent.Or(c.client.current().passing(policy.Egress, c.server.Party))
		admitted = admitted.Or(c.server.current().passing(policy.Ingress, c.client.Party))
	}
	if open := c.ports.And(sent).And(admitted); len(open) > 0 {
		return []gap{{subject: c.client, direction: policy.Egress, peer: c.server.Party, ports: open, passes: true}}
	}
	return nil
}
