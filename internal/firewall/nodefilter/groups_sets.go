package nodefilter

import (
	"fmt"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// cidrKind is an address family with a prefix length.
type cidrKind struct {
	v6   bool
	bits int
}

// cidrSet is the set of the CIDRs of a group that are of one kind.
type cidrSet struct {
	*nft.Set
	cidrKind
}

// cidrSets returns the sets of a group, in a fixed order.
func cidrSets(g *policy.SharedGroup) (out []cidrSet) {
	for _, s := range ruleset.Families {
		var lengths [129]bool
		for _, p := range g.CIDRs {
			if p.Addr().Is6() == s.V6 {
				lengths[p.Bits()] = true
			}
		}
		for bits, used := range lengths {
			if !used {
				continue
			}
			kind := cidrKind{s.V6, bits}
			name := fmt.Sprintf("group%s_%s_%d", s.Digit(), shortHash([]byte(listName(g))), bits)
			out = append(out, cidrSet{&nft.Set{Name: name, Key: nft.Key{s.AddrPart()}, Source: cidrSource{g, kind}}, kind})
		}
	}
	return out
}

// keys returns the elements for the CIDRs of this kind.
func (k cidrKind) keys(cidrs []netip.Prefix) []nft.Element {
	var keys ruleset.KeyBuilder
	for _, p := range cidrs {
		if p.Bits() == k.bits && p.Addr().Is6() == k.v6 {
			keys.Addr(p.Addr())
			keys.Done()
		}
	}
	return keys.Keys(false)
}

// cidrSource is the [nft.ElementSource] of a cidrSet.
type cidrSource struct {
	group *policy.SharedGroup
	kind  cidrKind
}

func (s cidrSource) Elements() []nft.Element { return s.kind.keys(s.group.CIDRs) }

// Changes compares two versions of the group once for all of its sets.
func (s cidrSource) Changes(to nft.ElementSource, memo map[any]any) (del, add []nft.Element) {
	versions := [2]*policy.SharedGroup{s.group, to.(cidrSource).group}
	changes, known := memo[versions].(cidrChanges)
	if !known {
		changes.removed, changes.added = ordered.Diff(versions[0].CIDRs, versions[1].CIDRs, identity.ComparePrefixes)
		memo[versions] = changes
	}
	return s.kind.keys(changes.removed), s.kind.keys(changes.added)
}

type cidrChanges struct{ removed, added []netip.Prefix }
