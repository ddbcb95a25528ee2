package migrate

import (
	"math"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ignoreUnsupported reports a rule's unsupported conditions above layer 3. It returns false if the rule must be dropped.
func (r ruleContext) ignoreUnsupported(rule value) bool {
	source := rule.get("source")
	unsupported := []struct {
		field value
		why   string
	}{
		{rule.get("http"), "filtering HTTP requests is not supported"},
		{source.get("ports"), "source ports are not supported"},
		{source.get("notPorts"), "source ports are not supported"},
		{rule.get("notProtocol"), "notProtocol is not supported"},
		{rule.get("icmp").only("type", "code").get("code"), "ICMP codes are not supported"},
	}
	for _, condition := range unsupported {
		if condition.field.filled() && !r.ignore(condition.field, condition.why) {
			return false
		}
	}
	return true
}

// calicoPorts converts a rule's conditions above layer 3. It returns false if the rule must be dropped.
func (r ruleContext) calicoPorts(rule value) ([]policy.Port, bool) {
	if !r.ignoreUnsupported(rule) {
		return nil, false
	}
	destination := rule.get("destination")
	protocol := identity.AnyProtocol
	if v := rule.get("protocol"); v.filled() {
		protocol = protocolOf(v)
	}
	var ports []policy.Port
	hasPorts := destination.get("ports").filled() || destination.get("notPorts").filled()
	hasTypes := rule.get("icmp").filled() || rule.get("notICMP").filled()
	switch service := destination.get("services"); {
	case hasTypes && !protocol.IsICMP():
		rule.invalid("icmp and notICMP need protocol ICMP or ICMPv6")
	case hasPorts && !acceptsPorts(protocol, destination):
		rule.invalid("ports need protocol TCP, UDP or SCTP")
	case hasPorts && service.filled():
		service.invalid("cannot be combined with ports")
	case hasPorts:
		ports = r.calicoPortList(destination, protocol)
	case hasTypes:
		ports = r.calicoICMP(rule, protocol)
	case service.get("namespace").filled() && r.dir == policy.Egress:
		return r.calicoServicePorts(service, protocol)
	default:
		return wholeProtocol(protocol), true
	}
	return ports, len(ports) > 0
}

func wholeProtocol(p identity.Protocol) []policy.Port {
	if p == identity.AnyProtocol {
		return nil
	}
	return []policy.Port{{Protocol: p}}
}

// span is an inclusive range of ports or ICMP types.
type span struct{ low, high int }

// subtract returns the parts of spans that are not in holes. It sorts holes.
func subtract(protocol identity.Protocol, spans, holes []span) []policy.Port {
	slices.SortFunc(holes, func(a, b span) int { return a.low - b.low })
	var out []policy.Port
	for _, s := range spans {
		for _, h := range holes {
			if end := min(s.high, h.low-1); s.low <= end {
				out = append(out, portRange(protocol, s.low, end))
			}
			s.low = max(s.low, h.high+1)
		}
		if s.low <= s.high {
			out = append(out, portRange(protocol, s.low, s.high))
		}
	}
	return out
}

// parsePorts reads a list of numbers, "low:high" ranges and names.
func parsePorts(list value) (spans []span, names []string) {
	for _, v := range list.items() {
		text := v.scalar()
		if portName.MatchString(text) {
			names = append(names, text)
			continue
		}
		low, high, isRange := strings.Cut(text, ":")
		if !isRange {
			high = low
		}
		s := span{v.number(low, math.MaxUint16), v.number(high, math.MaxUint16)}
		if s.low > s.high {
			v.invalid("%q: the range ends before it starts", text)
		}
		spans = append(spans, span{max(s.low, 1), s.high})
	}
	return spans, names
}

func (r ruleContext) calicoPortList(v value, protocol identity.Protocol) []policy.Port {
	spans, names := parsePorts(v.get("ports"))
	holes, notNames := parsePorts(v.get("notPorts"))
	negatesWithNames := len(notNames) > 0 || (len(names) > 0 && len(holes) > 0)
	if negatesWithNames && !r.ignore(v.get("notPorts"), "notPorts cannot be combined with named ports") {
		return nil
	}
	if len(spans)+len(names) == 0 { // only notPorts is set
		spans = []span{{1, math.MaxUint16}}
	}
	out := subtract(protocol, spans, holes)
	for _, name := range names {
		if r.dir == policy.Egress && r.isHostPortName(name) {
			v.get("ports").report(NotConvertible, "%q is also a port of a HostEndpoint; use its number", name)
		}
		for _, p := range []identity.Protocol{identity.TCP, identity.UDP, identity.SCTP} {
			if protocol == p || protocol == identity.AnyProtocol {
				out = append(out, policy.PortName(p, name))
			}
		}
	}
	return out
}

// acceptsPorts reports whether a destination's ports are valid for a protocol. Named ports need no protocol.
func acceptsPorts(protocol identity.Protocol, destination value) bool {
	if protocol != identity.AnyProtocol {
		return protocol.HasPorts()
	}
	spans, _ := parsePorts(destination.get("ports"))
	return len(spans) == 0 && !destination.get("notPorts").filled()
}

func (c *Converter) isHostPortName(name string) bool {
	for _, host := range c.context["HostEndpoint"] {
		for _, port := range host.root.get("spec").get("ports").items() {
			if port.get("name").text() == name {
				return true
			}
		}
	}
	return false
}

// splitNamedPorts returns a rule as one or two rules, or none if it matches nothing. Calico looks up a named port only in
// the endpoints that the selector matches, whereas a native rule would also find it in the pods of a network set's range.
func (r ruleContext) splitNamedPorts(remote value, rule policy.Rule) (rules []policy.Rule) {
	isName := func(p policy.Port) bool { return p.Port != nil && p.Port.Type == intstr.String }
	selectsServers := r.dir == policy.Egress && hasSelectors(remote) && !negatesAddresses(remote)
	if !selectsServers || !slices.ContainsFunc(rule.Ports, isName) {
		if len(rule.Peers) == 0 {
			return nil
		}
		return []policy.Rule{rule}
	}
	var pods, addresses []policy.Peer
	for _, p := range rule.Peers {
		if p.IPBlock != nil || p.AddressGroup != "" {
			addresses = append(addresses, p)
		} else {
			pods = append(pods, p)
		}
	}
	toPods := rule
	toPods.Peers = pods
	if len(toPods.Peers) > 0 {
		rules = append(rules, toPods)
	}
	toAddresses := rule
	toAddresses.Peers = addresses
	toAddresses.Ports = slices.DeleteFunc(slices.Clone(rule.Ports), isName)
	if len(toAddresses.Peers) > 0 && len(toAddresses.Ports) > 0 {
		rules = append(rules, toAddresses)
	}
	return rules
}

func (r ruleContext) calicoICMP(rule value, protocol identity.Protocol) []policy.Port {
	typeOf := func(v value) []span {
		n := v.get("type").number(v.get("type").scalar(), math.MaxUint8)
		return []span{{n, n}}
	}
	spans := []span{{0, math.MaxUint8}}
	if v := rule.get("icmp"); v.filled() {
		spans = typeOf(v)
	}
	not := rule.get("notICMP").only("type", "code")
	if !not.filled() {
		return subtract(protocol, spans, nil)
	}
	// A negated code cannot be expressed. Either the whole exclusion is ignored, or its whole type is excluded.
	if code := not.get("code"); code.present() && r.ignore(code, "ICMP codes are not supported") {
		return subtract(protocol, spans, nil)
	}
	return subtract(protocol, spans, typeOf(not))
}
