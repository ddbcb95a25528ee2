package migrate

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ciliumPorts converts a rule's toPorts and icmps. limited is false if the rule has neither.
func (r ruleContext) ciliumPorts(rule value) (ports []policy.Port, limited bool) {
	toPorts := rule.get("toPorts")
	icmps := rule.get("icmps")
	if toPorts.filled() && icmps.filled() {
		icmps.report(NotConvertible, "Cilium rejects a rule that combines icmps and toPorts; make them separate rules")
	}
	for _, v := range toPorts.items() {
		v.only("ports", "rules", "serverNames", "terminatingTLS", "originatingTLS", "listener")
		if !v.get("ports").filled() {
			v.report(NotConvertible, "lists no ports; name them or remove the item")
		}
		keep := r.ciliumLayer7(v)
		for _, port := range v.get("ports").items() {
			converted := ciliumPort(port) // reports invalid ports, even if they are not kept
			if keep {
				ports = append(ports, converted...)
			}
		}
	}
	for _, v := range icmps.items() {
		for _, field := range v.only("fields").get("fields").items() {
			ports = append(ports, ciliumICMP(field))
		}
	}
	return ports, toPorts.filled() || icmps.filled()
}

// ciliumLayer7 reports the application-level conditions of a toPorts item, and whether to keep its ports.
func (r ruleContext) ciliumLayer7(v value) bool {
	for _, field := range []string{"serverNames", "terminatingTLS", "originatingTLS", "listener"} {
		if x := v.get(field); x.filled() {
			return r.ignore(x, "TLS inspection and proxies are not supported")
		}
	}
	anyName := func(x value) bool { return x.get("matchPattern").text() == "*" }
	anyRequest := func(x value) bool { return len(x.fields()) == 0 }
	rules := v.get("rules")
	for _, protocol := range rules.keys() {
		switch x := rules.get(protocol); {
		case !x.filled(): // no condition
		case protocol == "dns" && slices.ContainsFunc(x.items(), anyName): // it permits every name
		case protocol == "http" && slices.ContainsFunc(x.items(), anyRequest):
			x.report(Exact, "allows every request; Bulkhead does not check that the traffic is HTTP")
		case protocol == "dns" && r.dir == policy.Egress && r.action == policy.ActionAllow && hasDNSPort(v):
			// ciliumLookups converts the names.
		default:
			return r.ignore(x, "filtering "+strings.ToUpper(protocol)+" requests is not supported")
		}
	}
	return true
}

func ciliumPort(v value) []policy.Port {
	v.only("port", "endPort", "protocol")
	protocols := []identity.Protocol{identity.TCP, identity.UDP, identity.SCTP}
	if p := v.get("protocol"); p.filled() && !strings.EqualFold(p.scalar(), "ANY") {
		protocols = []identity.Protocol{protocolOf(p)}
	}
	port := v.get("port")
	end := v.get("endPort")
	text := cmp.Or(port.scalar(), "0")
	var out []policy.Port
	for _, protocol := range protocols {
		switch {
		case !port.filled() && protocol.HasPorts():
			v.invalid("port is missing")
		case text == "0": // all ports
			out = append(out, policy.Port{Protocol: protocol})
		case !protocol.HasPorts():
			port.invalid("protocol %s has no ports", protocol.Name())
		case portName.MatchString(text):
			out = append(out, policy.PortName(protocol, strings.ToLower(text)))
		default:
			low := port.number(text, math.MaxUint16)
			high := end.number(cmp.Or(end.scalar(), "0"), math.MaxUint16)
			out = append(out, portRange(protocol, low, high))
		}
	}
	return out
}

var portName = regexp.MustCompile(`^[-0-9]*[a-zA-Z][-\w.]*$`)

func protocolOf(v value) identity.Protocol {
	if strings.EqualFold(v.scalar(), "IPv6") {
		return 41 // IPv6 encapsulation
	}
	p, err := identity.ParseProtocol(v.scalar())
	if err != nil {
		v.invalid("%s", err)
		return identity.TCP
	}
	if !p.HasPorts() && !p.IsICMP() {
		v.report(Exact, "Bulkhead does not track replies of %s; they pass only if the opposite direction allows them", p.Name())
	}
	return p
}

// icmpTypes maps the IANA names of ICMP types, without spaces, to their numbers.
var icmpTypes = map[identity.Protocol]map[string]int{
	identity.ICMP: {
		"EchoReply": 0, "DestinationUnreachable": 3, "Redirect": 5, "Echo": 8, "EchoRequest": 8, "RouterAdvertisement": 9,
		"RouterSelection": 10, "TimeExceeded": 11, "ParameterProblem": 12, "Timestamp": 13, "TimestampReply": 14,
		"Photuris": 40, "ExtendedEchoRequest": 42, "ExtendedEchoReply": 43,
	},
	identity.ICMPv6: {
		"DestinationUnreachable": 1, "PacketTooBig": 2, "TimeExceeded": 3, "ParameterProblem": 4, "EchoRequest": 128, "EchoReply": 129,
		"MulticastListenerQuery": 130, "MulticastListenerReport": 131, "MulticastListenerDone": 132, "RouterSolicitation": 133,
		"RouterAdvertisement": 134, "NeighborSolicitation": 135, "NeighborAdvertisement": 136, "RedirectMessage": 137,
		"ExtendedEchoRequest": 160, "ExtendedEchoReply": 161,
	},
}

func ciliumICMP(v value) policy.Port {
	protocol := identity.ICMP
	switch family := v.only("family", "type").get("family"); family.text() {
	case "", "IPv4":
	case "IPv6":
		protocol = identity.ICMPv6
	default:
		family.invalid("want IPv4 or IPv6")
	}
	t := v.get("type")
	n, ok := icmpTypes[protocol][t.scalar()]
	if !ok {
		n = t.number(t.scalar(), math.MaxUint8)
	}
	return portRange(protocol, n, n)
}
