package ruleset

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// A workload's resolvers are port 53 of its configured servers, and the backends of those that are Services. The set
// "resolvers" has all of their addresses. Backends with another target port than 53 are also in the set "resolver_ports",
// which exists only if there are any.

// resolverSets returns the sets of the workload's resolvers. They omit loopback addresses, from which any process in the
// namespace can respond.
func (s Family) resolverSets(spec Spec) []*nft.Set {
	var addrs []netip.Addr
	for _, a := range spec.Resolvers {
		a = identity.Normal(a)
		if !a.IsLoopback() {
			addrs = append(addrs, a)
		}
	}
	for _, b := range spec.ResolverBackends {
		addrs = append(addrs, b.Addr())
	}
	return append(s.targetPortSets(spec), s.addrSet("resolvers", sortedAddrs(addrs), nil))
}

func (s Family) targetPortSet() string { return "resolver_ports" + s.Digit() }

// targetPortSets returns the set of the backends that listen on another port than 53, if any family has one.
func (s Family) targetPortSets(spec Spec) []*nft.Set {
	if len(spec.targetPorts()) == 0 {
		return nil
	}
	var keys KeyBuilder
	for _, b := range spec.ResolverBackends {
		if b.Addr().Is6() == s.V6 && b.Port() != identity.DNSPort {
			keys.Addr(b.Addr())
			keys.Port(b.Port())
			keys.Done()
		}
	}
	return []*nft.Set{{Name: s.targetPortSet(), Key: nft.Key{s.AddrPart(), nft.InetService}, Members: keys.Keys(false)}}
}

// targetPorts returns the sorted ports of the resolvers' backends, except 53. Rules compare them directly, which spares
// other packets a set lookup.
func (spec Spec) targetPorts() (ports []uint16) {
	for _, b := range spec.ResolverBackends {
		if b.Port() != identity.DNSPort && !slices.Contains(ports, b.Port()) {
			ports = append(ports, b.Port())
		}
	}
	slices.Sort(ports)
	return ports
}

// fromTargetPorts returns one rule's clauses for each target port, which match the packets from its backends.
func (s Family) fromTargetPorts(spec Spec) (rules [][]nft.Clause) {
	for _, port := range spec.targetPorts() {
		rules = append(rules, []nft.Clause{isPort(SrcPort("th"), port), s.Key(s.SrcAddr(), SrcPort("th")).In(s.targetPortSet())})
	}
	return rules
}

func isPort(f Field, port uint16) nft.Clause {
	return Family{}.known().Key(f).Is(strconv.Itoa(int(port)), []byte{byte(port >> 8), byte(port)})
}

func isNotPort(f Field, port uint16) nft.Clause {
	return Family{}.known().Key(f).IsNot(strconv.Itoa(int(port)), []byte{byte(port >> 8), byte(port)})
}
