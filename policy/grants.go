package policy

import (
	"fmt"
	"net/netip"
	"strings"

	"go4.org/netipx"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Annotations by which a cluster-wide policy grants source addresses to the workloads that it selects. Their
// values are comma-separated lists. Namespaced policies cannot grant addresses: a namespace's owner could
// otherwise impersonate other namespaces.
const (
	// SourceAddressesAnnotation lists addresses, CIDR blocks or "world".
	SourceAddressesAnnotation = "bulkhead.dev/source-addresses"
	// SharedAddressesAnnotation lists single addresses.
	SharedAddressesAnnotation = "bulkhead.dev/shared-addresses"
)

// maxGranted limits the items of one annotation.
const maxGranted = 256

// Grant lists the addresses that a workload may use in addition to its own.
type Grant struct {
	// Sources are prefixes that the workload may use as source addresses. They are not attributed to the workload.
	Sources []netip.Prefix
	// Shared are addresses that the workload may also announce to neighbours. They are attributed to the workload.
	Shared []netip.Addr

	world bool // the sources include "world", which [Set.Grant] expands for each workload
}

// HasGrants reports whether an active policy grants addresses.
func (s *Set) HasGrants() bool { return len(s.grants) > 0 }

// Grant returns the addresses that the active policies grant to a workload, sorted.
func (s *Set) Grant(v *identity.View, w *identity.Workload) (out Grant) {
	for _, c := range s.grants {
		if !c.selected(w) {
			continue
		}
		out.Sources = append(out.Sources, c.grant.Sources...)
		out.Shared = append(out.Shared, c.grant.Shared...)
		if c.grant.world {
			out.Sources = append(out.Sources, grantedWorld(v, w)...)
		}
	}
	return Grant{Sources: identity.Union(out.Sources), Shared: sortedAddrs(out.Shared)}
}

// GrantedAddrs returns the source addresses that the active policies grant to a workload one by one, not in a block.
func (s *Set) GrantedAddrs(w *identity.Workload) (out []netip.Addr) {
	for _, c := range s.grants {
		for _, p := range c.grant.Sources {
			if p.IsSingleIP() && w != nil && c.selected(w) {
				out = append(out, p.Addr())
			}
		}
	}
	return out
}

// grantedWorld returns the world without the addresses of nodes and workloads, so that w cannot impersonate them. It also
// excludes w's own neighbourhoods, where containers may run before they are known.
func grantedWorld(v *identity.View, w *identity.Workload) []netip.Prefix {
	var b netipx.IPSetBuilder
	for _, p := range v.World() {
		b.AddPrefix(p)
	}
	for _, p := range w.Neighbourhoods() {
		b.RemovePrefix(p)
	}
	for _, a := range v.NodesWith(func(identity.Labels) bool { return true }) {
		b.Remove(a)
	}
	for a := range v.OwnedOutside(identity.Union(v.PodBlocks)) {
		b.Remove(a)
	}
	set, _ := b.IPSet() // only invalid prefixes cause errors
	return set.Prefixes()
}

// parseGrant parses the grant annotations of a policy. The grant is nil if there are none.
func parseGrant(p *Policy) (g *Grant, problems []problem) {
	for _, name := range []string{SourceAddressesAnnotation, SharedAddressesAnnotation} {
		value, ok := p.Annotations[name]
		if !ok {
			continue
		}
		if g == nil {
			g = &Grant{}
		}
		err := g.parse(name, strings.Split(value, ","))
		if !isCluster(p.Kind) && p.Kind != KindGlobalPolicy {
			err = fmt.Errorf("a namespaced policy cannot grant addresses; ask a cluster operator for a %s", KindClusterNetworkPolicy)
		}
		if err != nil {
			problems = append(problems, problem{"metadata.annotations[" + name + "]", name + ": " + err.Error()})
		}
	}
	if len(problems) > 0 {
		return nil, problems
	}
	return g, nil
}

func (g *Grant) parse(annotation string, items []string) error {
	if len(items) > maxGranted {
		return fmt.Errorf("%d items, limit %d; split them over several policies", len(items), maxGranted)
	}
	shared := annotation == SharedAddressesAnnotation
	for _, item := range items {
		item = strings.TrimSpace(item)
		addr, _ := netip.ParseAddr(item)
		block, _ := netip.ParsePrefix(item)
		unicast := addr.IsGlobalUnicast() || addr.IsLinkLocalUnicast()
		switch {
		case shared && unicast:
			g.Shared = append(g.Shared, identity.Normal(addr))
		case shared:
			return fmt.Errorf("%q: want a single unicast address, such as 192.0.2.10", shorten(item))
		case item == NetworkWorld:
			g.world = true
		case unicast:
			g.Sources = append(g.Sources, identity.Single(identity.Normal(addr)))
		case !block.IsValid() || block.Addr().Is4In6():
			return fmt.Errorf("%q: want a unicast address, a CIDR block or %s", shorten(item), NetworkWorld)
		case block != block.Masked():
			return fmt.Errorf("%q has host bits set; write %s or %s", item, block.Addr(), block.Masked())
		default:
			g.Sources = append(g.Sources, block)
		}
	}
	return nil
}

// removeGrants deletes the grant annotations from a decoded document, so that an invalid grant does not disable the
// policy's rules.
func removeGrants(document map[string]any) {
	metadata, _ := document["metadata"].(map[string]any)
	annotations, _ := metadata["annotations"].(map[string]any)
	delete(annotations, SourceAddressesAnnotation)
	delete(annotations, SharedAddressesAnnotation)
}
