package ruleset

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// otherMAC matches frames whose sender is not the interface's own MAC.
func (g guard) otherMAC() nft.Clause {
	mac := []expr.Any{payload(expr.PayloadBaseLLHeader, 6, 6), Unequal(g.ifc.MAC...)}
	if g.inside {
		// In the netdev family, nft prints Ethernet fields by name only after a check of the input interface's type. The
		// egress hook has no input interface, so nft prints the field by its offset.
		return nft.Clause{Text: hexText("@ll,48,48 !=", g.ifc.MAC), Exprs: mac}
	}
	return nft.Clause{Text: "ether saddr != " + g.ifc.MAC.String(), Exprs: append(isEthernet(), mac...)}
}

func isEthernet() []expr.Any { return []expr.Any{load(expr.MetaKeyIIFTYPE), Equal(1, 0)} }

// hexText formats the comparison of an unnamed field as nft does.
func hexText(field string, value []byte) string { return field + " " + hexNumber(value) }

func hexNumber(value []byte) string {
	digits := strings.TrimLeft(hex.EncodeToString(value), "0")
	return "0x" + cmp.Or(digits, "0")
}

// etherType matches the EtherType in the frame itself. The kernel's protocol field would hide a VLAN tag, and a raw
// socket can set it to a different value.
func (g guard) etherType(n uint16) nft.Clause {
	typ := []expr.Any{payload(expr.PayloadBaseLLHeader, 12, 2), equal16(n)}
	if g.inside {
		return nft.Clause{
			Text:  fmt.Sprintf("@ll,96,16 %#x", n),
			Exprs: append(typ, load(expr.MetaKeyPROTOCOL), equal16(n)),
		}
	}
	return nft.Clause{Text: "", Exprs: append(isEthernet(), typ...)} // nft omits the type if a later field implies it
}

// from returns a rule comment that shows the address in readable form, for the cases in which ownFrame prints it in
// hexadecimal.
func (g guard) from(a netip.Addr) string {
	if g.inside || g.ifc.Detour == ToBridge {
		return ""
	}
	return "from " + a.String()
}

// ownFrame matches frames with the interface's source MAC, the EtherType n and the source address a. The MAC and the
// EtherType are adjacent, so one load reads both. See also etherType.
func (g guard) ownFrame(n uint16, a netip.Addr) nft.Clause {
	want := append(slices.Clone([]byte(g.ifc.MAC)), byte(n>>8), byte(n))
	c := nft.Clause{
		Text:  hexText("@ll,48,64", want),
		Exprs: []expr.Any{payload(expr.PayloadBaseLLHeader, 6, 8), Equal(want...)},
	}
	from := saddrIs(a)
	if g.ifc.Detour == ToBridge {
		// In the bridge family, nft knows the Ethernet header and omits the implied type.
		return nft.Clause{Text: "ether saddr " + g.ifc.MAC.String() + " " + from.Text, Exprs: append(c.Exprs, from.Exprs...)}
	}
	if g.inside {
		// A raw socket can declare one protocol to the kernel and write another into the frame.
		c.Exprs = append(c.Exprs, load(expr.MetaKeyPROTOCOL), equal16(n))
	} else {
		// Without a separate match of the protocol, nft prints the address by its offset; see [Family.known].
		s := Family{V6: a.Is6()}
		from.Text = hexText(s.known().SrcAddr().Text, a.AsSlice())
	}
	return nft.Clause{Text: c.Text + " " + from.Text, Exprs: append(c.Exprs, from.Exprs...)}
}

// saddrIs matches one source address. The family must have been matched before.
func saddrIs(a netip.Addr) nft.Clause {
	saddr := Family{V6: !a.Is4()}.SrcAddr()
	return nft.Clause{Text: saddr.Text + " " + a.String(), Exprs: []expr.Any{saddr.Load(1), Equal(a.AsSlice()...)}}
}

// arpFrom matches ARP for IPv4 on Ethernet (RFC 826) whose sender is the workload.
func arpFrom(mac net.HardwareAddr, a netip.Addr) nft.Clause {
	at := func(offset, length uint32) expr.Any { return payload(expr.PayloadBaseNetworkHeader, offset, length) }
	return nft.Clause{
		Text: "arp htype 1 arp ptype ip arp hlen 6 arp plen 4 arp saddr ether " + mac.String() + " arp saddr ip " + a.String(),
		Exprs: []expr.Any{
			at(0, 2), Equal(0, 1), // htype
			at(2, 2), Equal(8, 0), // ptype
			at(4, 1), Equal(6), // hlen
			at(5, 1), Equal(4), // plen
			at(8, 6), Equal(mac...), // saddr ether
			at(14, 4), Equal(a.AsSlice()...), // saddr ip
		},
	}
}
