package watch

import (
	"fmt"
	"net/netip"
)

// Action is what happened in a change of interfaces, addresses, routes, traffic control or sysctls.
type Action uint8

// The actions, with the fields of [Detail] that they set besides Link.
const (
	LinkAdded    Action = iota + 1 // Link includes the type of the interface
	LinkGone                       // likewise
	LinkRenamed                    // Link is the former name; To
	MACChanged                     // From, To
	LinkEnslaved                   // To is the bridge or bond
	XDPAttached
	AddressAdded  // Prefix
	RouteAdded    // Prefix, Via, Table; Link may be empty
	RuleAdded     // Number is the priority; Table; no Link
	FilterAdded   // Name is the type of the filter
	QdiscAdded    // Name is the type of the qdisc
	BPFAttached   // Name is the hook; Number is the ID of the program
	SysctlChanged // Name, From, To, Forwarding; no Link
)

// Detail describes a change in machine-readable form. It is the zero value for changes of nftables and for lost events.
type Detail struct {
	Action     Action
	Link       string
	Name       string
	From, To   string
	Prefix     netip.Prefix
	Via        netip.Addr
	Table      uint32 // a routing table; for a route, zero if it is main or local
	Number     uint32
	Forwarding bool // the sysctl turns the forwarding of packets on or off
}

// change returns the change with this detail.
func (d Detail) change(kind Kind, index int32) Change {
	return Change{Kind: kind, Index: int(index), Detail: d, What: d.sentence()}
}

func (d Detail) sentence() string {
	switch d.Action {
	case LinkAdded:
		return fmt.Sprintf("interface %s was added", d.Link)
	case LinkGone:
		return fmt.Sprintf("interface %s is gone: deleted, or moved to another namespace", d.Link)
	case LinkRenamed:
		return fmt.Sprintf("interface %s was renamed to %s", d.Link, d.To)
	case MACChanged:
		return fmt.Sprintf("the MAC address of interface %s was changed from %s to %s", d.Link, d.From, d.To)
	case LinkEnslaved:
		return fmt.Sprintf("interface %s was made a port of %s", d.Link, d.To)
	case XDPAttached:
		return "an XDP program was put on interface " + d.Link
	case AddressAdded:
		return fmt.Sprintf("address %s was added to interface %s", d.Prefix, d.Link)
	case RouteAdded:
		return d.route() + " was added"
	case RuleAdded:
		return fmt.Sprintf("a rule of routing was added (priority %d, table %d)", d.Number, d.Table)
	case FilterAdded:
		return fmt.Sprintf("a filter of traffic control (%s) was added to interface %s", d.Name, d.Link)
	case QdiscAdded:
		return fmt.Sprintf("the qdisc %s was added to interface %s", d.Name, d.Link)
	case BPFAttached:
		return fmt.Sprintf("a BPF program (%s, number %d) was put on interface %s", d.Name, d.Number, d.Link)
	case SysctlChanged:
		return fmt.Sprintf("sysctl %s was changed from %s to %s", d.Name, d.From, d.To)
	}
	return ""
}

func (d Detail) route() string {
	text := "a route to " + d.Prefix.String()
	if d.Prefix.Bits() == 0 {
		text = "a default route"
	}
	if d.Via.IsValid() {
		text += " via " + d.Via.String()
	}
	if d.Link != "" {
		text += " on interface " + d.Link
	}
	if d.Table != 0 {
		text += fmt.Sprintf(" (table %d)", d.Table)
	}
	return text
}
