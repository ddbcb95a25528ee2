package alert

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// frameAlert returns an alert with the fields that all alerts about a frame share. The client is
// the workload whose guard reported the frame, because the frame's source may be forged.
func frameAlert(kind Kind, c *Case) Alert {
	r := &c.Record
	a := Alert{
		Kind:     kind,
		Severity: High,
		Client:   partyOf(c.Client, flow.EndOf(c.Client)),
		Protocol: r.Protocol,
		Port:     r.Port,
		Verdict:  policy.Deny,
		Count:    max(r.Count, 1),
		First:    r.Time,
		Last:     r.Time,
	}
	if c.Workload != nil {
		a.Client = workloadParty(c.Workload)
	}
	if r.Server.IsValid() {
		a.Server = partyOf(c.Server, flow.EndOf(c.Server))
	}
	return a
}

// neighbourMessages describes the ICMPv6 messages (RFC 4861, RFC 2710, RFC 3810) that a workload must not send.
var neighbourMessages = map[uint16]string{
	listenerQuery:          "a multicast listener query, which only routers send",
	routerSolicitation:     "a router solicitation that is not addressed to all routers",
	routerAdvertisement:    "a router advertisement, which would make it its neighbours' router",
	neighbourSolicitation:  "a neighbour solicitation with a MAC that is not its own",
	neighbourAdvertisement: "a neighbour advertisement for an address or a MAC that is not its own",
	redirect:               "a redirect, which would divert its neighbours' packets",
	listenerReportV2:       "a multicast listener report to a single host",
}

// spoof returns the alert for a frame with a foreign source, or one that only a router may send.
func spoof(c *Case) Alert {
	a := frameAlert(Spoof, c)
	r := &c.Record
	assigned := c.Workload != nil && slices.Contains(c.Workload.Addrs, r.Client)
	ownLinkLocal := c.OwnMAC && r.Client.IsLinkLocalUnicast()
	own := assigned || ownLinkLocal
	message := ""
	if r.Protocol == identity.ICMPv6 {
		message = neighbourMessages[r.Port]
	}
	explainedByType := (own && message != "") || isICMPv6(r, routerAdvertisement, redirect)
	sent := message
	if !explainedByType {
		sent = describeForgery(c, own)
	}
	a.Reason = a.Client.name() + " sent " + sent
	a.foldKey = cmp.Or(message, "sender") // one alert for all forged senders
	a.describeFrame(c, own)
	return a
}

// describeForgery describes a frame and its forged part. own is true if the source address belongs to the sender.
func describeForgery(c *Case, own bool) string {
	r := &c.Record
	mac := "MAC " + net.HardwareAddr(r.SourceMAC[:]).String()
	switch {
	case !c.OwnMAC && (own || !r.Client.IsValid()):
		return fmt.Sprintf("%s with sender %s, which is not its own", frame(r), mac)
	case !c.OwnMAC:
		return fmt.Sprintf("%s with sender %s and address %s, neither of which is its own", frame(r), mac, r.Client)
	case !r.Client.IsValid():
		return frame(r) + "; only IP and ARP may be sent"
	case !own:
		return fmt.Sprintf("%s with sender address %s, which is not its own", frame(r), r.Client)
	case r.EtherType == etherIPv6:
		return "an IPv6 frame with a routing header, which hides its real destination"
	}
	return frame(r) + " that announces a different MAC for its address"
}

// rawSocket returns the alert for a frame that bypassed the rules in the namespace.
func rawSocket(c *Case) Alert {
	a := frameAlert(RawSocket, c)
	r := &c.Record
	to := ""
	if r.Server.IsValid() {
		to = " to " + c.Server.String()
		if r.Protocol.HasPorts() {
			to += " on " + flow.PortName(r.Protocol, r.Port)
		}
	}
	a.foldKey = "past the rules" // one alert for all destinations
	a.Reason = fmt.Sprintf("%s sent %s%s past the rules of its own namespace, probably through a raw socket (AF_PACKET, AF_XDP); "+
		"the guard dropped it", a.Client.name(), frame(r), to)
	a.Advice = "find out what runs in " + a.Client.name() + "; consider dropping CAP_NET_RAW"
	return a
}

// frame describes the type of a frame.
func frame(r *flow.Record) string {
	switch r.EtherType {
	case 0:
		return "a frame"
	case etherIPv4:
		return "an IPv4 frame"
	case etherIPv6:
		return "an IPv6 frame"
	case etherARP:
		return "an ARP frame"
	case etherVLAN, etherQinQ:
		return "a VLAN-tagged frame"
	}
	return fmt.Sprintf("a frame of ethertype %#04x", r.EtherType)
}
