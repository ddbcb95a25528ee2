package nodefilter

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// The output hook sees more than the node's own clients: IPVS and transparent proxies send the packets of other clients
// through it. The tables tell them apart by a set of the node's addresses, because the kernels of GKE and AKS lack the
// expression fib. An address that is not in the set yet opens nothing: the workloads do not treat it as the node's either.

// nodeSet has the addresses of the node. Its name is followed by 4 or 6.
const nodeSet = "node"

// SetNodeAddrs sets the addresses of the node's interfaces. Call it before Inherit, and before a workload admits a new address.
func (f *Filter) SetNodeAddrs(addrs []netip.Addr) error {
	var elements []element
	for _, a := range addrs {
		elements = append(elements, element{nodeSet + ruleset.Family{V6: a.Is6()}.Digit(), nft.Element{Key: string(a.AsSlice())}})
	}
	slices.SortFunc(elements, element.compare)
	elements = slices.Compact(elements)

	f.mu.Lock()
	defer f.unlock()
	return errors.Join(f.containers.setNodeAddrs(f.kernel, elements), f.own.setNodeAddrs(f.kernel, elements))
}

func nodeAddrSet(s ruleset.Family) *nft.Set {
	return &nft.Set{Name: nodeSet + s.Digit(), Key: nft.Key{s.AddrPart()}}
}

// addForOwnClients adds the rules that apply a verdict to the packets that match and come from the node itself.
func addForOwnClients(c *nft.Chain, s ruleset.Family, match, verdict nft.Clause) {
	c.Add("", match, s.Key(s.SrcAddr()).In(nodeSet+s.Digit()), verdict)
	if !s.V6 { // lo has a whole range, and a host port lets a client use any address of it
		c.Add("", match, s.Prefix(true, 8).Is("127.0.0.0", []byte{127, 0, 0, 0}), verdict)
	}
}
