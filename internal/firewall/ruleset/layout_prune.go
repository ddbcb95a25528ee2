package ruleset

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Chains are built for all sets, and then lose the rules that look for a packet in a set that the layout omits. Such a
// rule could never match. The rules that deny, log, and pass neighbor discovery remain, so a workload may gain an IPv6
// address at any time.

// omittedSets returns the names of the sets that no rule may use.
func (spec Spec) omittedSets() (names []string) {
	for _, d := range Directions {
		for _, s := range Families {
			for i, suffix := range setSuffixes {
				if spec.layout.of(d, s).omitted&(1<<i) != 0 {
					names = append(names, d.String()+s.Digit()+suffix)
				}
			}
		}
	}
	if spec.sendsNoIPv6Requests() { // only the chains for allowed requests fill these sets
		clients := Families[1].pendingRequests().Name
		names = append(names, UDPCacheOut+"6", clients, SpillPrefix+clients, nftnames.PortsPrefix+clients)
	}
	return names
}

// sendsNoIPv6Requests reports whether no rule lets a request leave over IPv6.
func (spec Spec) sendsNoIPv6Requests() bool {
	return spec.Mode == policy.Enforce &&
		spec.layout.of(policy.Egress, Families[1]) == sideLayout{omitted: allSets} &&
		!AllowsNames(spec) &&
		!slices.ContainsFunc(spec.groups, PeerGroup.v6)
}

// prune removes the rules that use omitted sets, and the chains that only those rules lead to. It modifies the chains.
func (spec Spec) prune(chains []*nft.Chain) []*nft.Chain {
	omitted := spec.omittedSets()
	usesOmitted := func(r *nft.Rule) bool {
		return slices.ContainsFunc(r.Sets, func(name string) bool { return slices.Contains(omitted, name) })
	}
	before := targetsOf(chains)
	for _, chain := range chains {
		for c := chain; c != nil; c = c.Remembering {
			c.Rules = slices.DeleteFunc(c.Rules, usesOmitted)
			if len(c.Rules) == 0 { // the next daemon finds the chains of a guard by their rules
				c.Add("", Return())
			}
		}
	}

	for {
		now := targetsOf(chains)
		orphaned := func(c *nft.Chain) bool { return before[c.Name] && !now[c.Name] }
		if !slices.ContainsFunc(chains, orphaned) {
			return chains
		}
		chains = slices.DeleteFunc(chains, orphaned)
	}
}

// targetsOf returns the names of the chains that the rules of some chains lead to.
func targetsOf(chains []*nft.Chain) map[string]bool {
	targets := map[string]bool{}
	for _, chain := range chains {
		for c := chain; c != nil; c = c.Remembering {
			for _, r := range c.Rules {
				targets[r.Target] = true
			}
		}
	}
	return targets
}
