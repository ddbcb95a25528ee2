package flow

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/wildcard"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	publicChoice = "public"

	// manyHosts is the number of names on one port from which the question is asked, and the number of names in one
	// domain from which a wildcard is offered.
	manyHosts = wildcard.Many
	// manyDomains is the number of unrelated domains from which a list is no safe default.
	manyDomains = 16
)

// askHosts asks which outside hosts a service may call on each port that has many. Traffic does not show whether they
// are a complete list, some tenants of one provider, or the first recipients of a mail server.
func (s *suggester) askHosts(svc identity.Service) (out []question) {
	toOutside := func(e *Edge) bool {
		return e.Server.Kind == identity.World && s.canExpress(e) && !s.builtIn(e, policy.Egress) && !s.mayBeWorkload(e, policy.Egress)
	}
	edgesOn := map[ports][]*Edge{}
	for _, p := range s.answeredPorts(proposal.Hosts, svc) {
		edgesOn[p] = nil
	}
	for _, edges := range byPort(s.out[svc], toOutside) {
		edgesOn[portOf(edges[0])] = edges
	}

	for _, p := range slices.SortedFunc(maps.Keys(edgesOn), ports.compare) {
		edges := edgesOn[p]
		q := question{kind: proposal.Hosts, port: p, dir: policy.Egress, edges: edges}
		id := proposal.ID(q.kind, svc, q.portID())
		answer := cmp.Or(s.Answers[id], s.recorded[id])
		names, all := s.hostsOf(edges)
		merged := slices.ContainsFunc(edges, func(e *Edge) bool { return e.Server == End{} })
		if answer == "" && !merged && len(names) < manyHosts {
			continue
		}

		domains := wildcard.ByDomain(names)
		q.required = merged || len(domains) >= manyDomains
		called := count.Of(len(all), "host", "hosts")
		if merged {
			called = "at least " + called
		}
		if len(all) > 0 {
			called += ": " + count.List(all, 3)
		}
		q.text = fmt.Sprintf("Which outside hosts may %s call on %s? It called %s.", s.display(svc), q.port, called)

		q.choices = []choice{{name: "observed", effect: "only the recorded hosts; each further one needs a change of its policy"}}
		// The choice is named after its patterns, so that a recorded answer never comes to mean further domains.
		for _, patterns := range ordered.Union([]string{strings.Join(wildcard.For(names, manyHosts), "+"), answer}) {
			if c, valid := wildcardChoice(patterns, q.port); valid && s.Format == Native {
				q.choices = append(q.choices, c)
			}
		}
		q.choices = append(q.choices, s.publicChoice(q.port))
		out = append(out, q)
	}
	return out
}

// hostsOf returns the sorted names of the servers of edges, and those together with the addresses that have none.
func (s *suggester) hostsOf(edges []*Edge) (names, all []string) {
	for _, e := range edges {
		for _, host := range s.serverEnds(e) {
			all = append(all, host.String())
			if host.Name != "" {
				names = append(names, host.Name)
			}
		}
	}
	return ordered.Union(names), ordered.Union(all)
}

// wildcardChoice returns the choice for patterns that are joined by "+", and whether they are valid.
func wildcardChoice(name string, p ports) (c choice, valid bool) {
	patterns := strings.Split(name, "+")
	why := wider(proposal.Hosts, "It may call every name below this domain.")
	c = choice{name: name, effect: "every name that matches, and the other recorded hosts"}
	for _, pattern := range patterns {
		if domain, isWildcard := strings.CutPrefix(pattern, "*."); !isWildcard || !wildcard.HasOneOwner(domain) {
			return c, false
		}
		c.needs = append(c.needs, need{peer: End{Kind: identity.World, Name: pattern}, ports: []ports{p}, reason: why})
	}
	c.covers = func(_ *Edge, host End) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool { return policy.MatchesName(pattern, host.Name) })
	}
	return c, true
}

func (s *suggester) publicChoice(p ports) choice {
	excluded := s.notPublic()
	isExcluded := func(a netip.Addr) bool {
		return slices.ContainsFunc(excluded, func(block netip.Prefix) bool { return block.Contains(a) })
	}
	return choice{
		name:   publicChoice,
		effect: "every public address on this port; of private networks, only the recorded hosts",
		needs:  []need{{ports: []ports{p}, public: true, reason: wider(proposal.Hosts, "It may call every public address on this port.")}},
		covers: func(e *Edge, host End) bool {
			if host.Addr.IsValid() {
				return !isExcluded(host.Addr)
			}
			return !slices.ContainsFunc(addrsOf(e, policy.Egress), isExcluded)
		},
	}
}

// reservedBlocks are the private, shared, loopback, link-local and multicast addresses (RFC 6890).
var reservedBlocks = []string{
	"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16",
	"224.0.0.0/3", "fc00::/6",
}

// notPublic returns the reserved blocks, those of pods, and the metadata servers.
func (s *suggester) notPublic() []netip.Prefix {
	out := slices.Concat(s.view.PodBlocks, s.view.Networks[policy.NetworkMetadata])
	for _, block := range reservedBlocks {
		out = append(out, netip.MustParsePrefix(block))
	}
	for a := range metadata {
		out = append(out, identity.Single(a))
	}
	return identity.Union(out)
}

// publicPeers returns the peers for every public address. The network "world" would include private ones.
func (s *suggester) publicPeers() (out []policy.Peer) {
	for _, all := range identity.Everything {
		b := &networkingv1.IPBlock{CIDR: all.String()}
		for _, p := range s.notPublic() {
			if all.Overlaps(p) && p.Bits() > 0 {
				b.Except = append(b.Except, p.String())
			}
		}
		out = append(out, policy.Peer{IPBlock: b, External: s.Format == Native})
	}
	return out
}

// coveredByAnswer reports whether the rules of an answer make one for a server of an edge unnecessary.
func (s *suggester) coveredByAnswer(svc identity.Service, e *Edge, host End) bool {
	return slices.ContainsFunc(s.questionsOf(svc), func(q question) bool {
		c := q.choice(cmp.Or(q.answer, q.assumed))
		return c != nil && c.covers != nil && slices.Contains(q.edges, e) && c.covers(e, host)
	})
}
