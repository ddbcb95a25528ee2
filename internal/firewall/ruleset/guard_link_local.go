package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// LinkLocalChain is the only chain of the netdev table that completes a guard in the bridge family.
const LinkLocalChain = "link_local"

// linkLocalTables completes a guard in the bridge family. A bridge handles frames to the IEEE 802.1D reserved
// addresses, such as LLDP, before its prerouting hook, and learns their source MAC (br_handle_frame in
// net/bridge/br_input.c). A forged one would redirect a neighbor's traffic, and only the ingress hook can stop it.
func (g guard) linkLocalTables() []*nft.Table {
	action := g.spec.foreignAction()
	if GuardFamily(g.ifc) != nft.FamilyBridge || action == passForeign {
		return nil
	}
	c := &nft.Chain{Name: LinkLocalChain, Hook: &nft.Hook{Device: g.ifc.Host, Number: nft.HookIngress}}
	reserved := nft.Clause{Text: "@ll,0,40 0x180c20000", Exprs: []expr.Any{payload(expr.PayloadBaseLLHeader, 0, 5), Equal(0x01, 0x80, 0xc2, 0, 0)}}
	if action == dropForeign {
		c.Add("", reserved, Drop())
	} else {
		c.Add("", reserved, g.otherMAC(), Drop())
	}
	return []*nft.Table{{Place: nft.AtNode, Family: nft.FamilyNetdev, Name: nftnames.GuardPrefix + g.ifc.Host, Chains: []*nft.Chain{c}}}
}
