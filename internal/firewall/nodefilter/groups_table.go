package nodefilter

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// GroupTable is the name of the table for large AddressGroups. If a former table still has this name, the new table
// gets a numeric suffix.
const GroupTable = nftnames.GuardPrefix + "denied-address-groups"

// legacyGroupTable is the name in v0.5.0. That release does not start if the holder owns a table with this name, so
// using it would prevent a rollback.
const legacyGroupTable = nftnames.GuardPrefix + "shared-address-groups"

// A packet of a workload passes these chains, here for IPv4 and an egress denial:
//
//	prerouting → sent4 → HASH_request4 → HASH_request4_match → drop or reject
//	             one rule for   one lookup for each  the exceptions,
//	             each denial    prefix length        then the ports
//
// Every packet of a client is evaluated, so a revoked connection carries no more data. Only packets for a member of the
// group reach the exceptions. A group is stored as one hash set for each prefix length, because a hash set can be updated
// in constant time and an interval set cannot.

// shortHash returns a name for some data.
func shortHash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:8])
}

// denial is a SharedDenial that any number of workloads have.
type denial struct {
	policy.SharedDenial
	name   string
	chains []*nft.Chain // nil if they must be built
}

// denialName identifies a denial by everything except the contents of its group.
func denialName(d *policy.SharedDenial) string {
	data := fmt.Appendf(nil, "%q %v ", listName(d.Group), d.OnDeny)
	for _, entries := range [][]policy.Entry{d.Ports, d.Except, d.Answered} {
		data = binary.BigEndian.AppendUint32(data, uint32(len(entries)))
		for _, e := range entries {
			data = append(e.Peer.AppendTo(data), ' ', byte(e.Protocol), byte(e.EndProtocol))
			data = binary.BigEndian.AppendUint16(data, e.Port)
			data = binary.BigEndian.AppendUint16(data, e.EndPort)
		}
	}
	return d.Direction.String() + "_" + shortHash(data)
}

// packets are the packets of a denied connection in one direction and family.
type packets struct {
	ruleset.Family
	*denial
	// response selects the packets from the server. Only UDP responses are evaluated, because a denied TCP connection is closed.
	response bool
}

func (d *denial) allPackets() (out []packets) {
	for _, s := range ruleset.Families {
		out = append(out, packets{s, d, false}, packets{s, d, true})
	}
	return out
}

// sent reports whether the workload sends the packets.
func (p packets) sent() bool { return (p.Direction == policy.Egress) != p.response }

func (p packets) chainName() string {
	if p.response {
		return p.name + "_response" + p.Digit()
	}
	return p.name + "_request" + p.Digit()
}

// dispatch returns the rule that leads the packets of the denial's workloads to its chain.
func (p packets) dispatch() *nft.Rule {
	own := p.Key(p.Addr(p.sent())).In(p.name + "_" + workloadsSet + p.Digit())
	if p.response {
		return nft.NewRule("", ruleset.IsL4(identity.UDP), ctReply(), own, ruleset.JumpTo(p.chainName()))
	}
	return nft.NewRule("AddressGroup "+p.Group.Name[:min(len(p.Group.Name), 100)], own, ruleset.JumpTo(p.chainName()))
}

func (p packets) buildChains(sets []cidrSet) []*nft.Chain {
	lookup := &nft.Chain{Name: p.chainName()}
	match := &nft.Chain{Name: lookup.Name + "_match"}
	if !p.response {
		lookup.Add("response", ruleset.TCPLater(), ctReply(), ruleset.Return())
		p.otherTrafficRules(match)
	}
	for _, set := range sets {
		if set.v6 == p.V6 {
			lookup.Add("", p.Prefix(!p.sent(), set.bits).In(set.Name), ruleset.GoTo(match.Name))
		}
	}
	p.addEntries(match, p.Except, p.response, ruleset.Return())
	p.addEntries(match, p.Ports, p.response, p.verdict())
	return []*nft.Chain{lookup, match}
}

// otherTrafficRules adds the rules that exempt packets that are not requests, such as resets and responses.
func (p packets) otherTrafficRules(c *nft.Chain) {
	p.AlwaysRules(c.Add)
	c.Add("closes a revoked connection", ruleset.TCPReset(), ctEstablished(), ruleset.Return())
	c.Add("response", ruleset.IsNotL4(identity.TCP), ruleset.IsNotL4(identity.UDP), ctReply(), ruleset.Return())
	p.addEntries(c, p.Answered, true, ruleset.IsL4(identity.UDP), ctReply(), ruleset.Return())
}

func (p packets) verdict() nft.Clause {
	if p.response {
		return ruleset.Drop()
	}
	return ruleset.GoTo(denyChainName(p.Direction, p.OnDeny == policy.Reject, p.Family))
}

// addEntries adds a rule for each entry of the family. If fromServer is set, its ports are source ports.
func (p packets) addEntries(c *nft.Chain, entries []policy.Entry, fromServer bool, rest ...nft.Clause) {
	for _, e := range entries {
		if e.Peer.Addr().Is6() != p.V6 {
			continue
		}
		var clauses []nft.Clause
		if e.Peer.Bits() > 0 {
			clauses = append(clauses, p.Prefix(!p.sent(), e.Peer.Bits()).Is(e.Peer.Addr().String(), e.Peer.Addr().AsSlice()))
		}
		c.Add("", slices.Concat(clauses, p.portClauses(e, fromServer), rest)...)
	}
}

func (p packets) portClauses(e policy.Entry, fromServer bool) []nft.Clause {
	switch {
	case e.Protocol == identity.AnyProtocol:
		return nil
	case e.Port == 0 && e.EndPort == 65535:
		return []nft.Clause{ruleset.IsL4(e.Protocol)}
	case e.Protocol.IsICMP():
		return []nft.Clause{p.ICMPType(byte(e.Port), byte(min(e.EndPort, 255)))}
	}
	port := ruleset.Port(fromServer, "th")
	from := binary.BigEndian.AppendUint16(nil, e.Port)
	to := binary.BigEndian.AppendUint16(nil, e.EndPort)
	return []nft.Clause{ruleset.IsL4(e.Protocol), {
		Text:  port.Text + " " + nft.NumberRange(int(e.Port), int(e.EndPort), nil),
		Exprs: []expr.Any{port.Load(1), &expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: from, ToData: to}},
	}}
}

func denyChainName(d policy.Direction, reject bool, s ruleset.Family) string {
	if reject {
		return "reject_" + d.String() + s.Digit()
	}
	return "drop_" + d.String() + s.Digit()
}

// denyChain returns the chain that drops or rejects a denied request. It records only ingress requests, because the
// workload's own rules have already logged those that it sent.
func denyChain(d policy.Direction, reject bool, s ruleset.Family) *nft.Chain {
	c := &nft.Chain{Name: denyChainName(d, reject, s)}
	if d == policy.Ingress {
		request := s.Key(s.DstAddr(), ruleset.ProtocolField(), ruleset.DstPort("th"), s.SrcAddr())
		countIn(c, refusedSet+s.Digit(), request)
	}
	if reject {
		// Segments of an open connection are dropped instead of reset, because only the workload may end its connection.
		c.Add("", ruleset.IsL4(identity.TCP), ruleset.TCPLater(), ruleset.Drop())
		c.Add("", ruleset.GoTo(rejectChain().Name))
	} else {
		c.Add("", ruleset.Drop())
	}
	return c
}

// groupFrame returns the parts of the table that depend on no denial, without the chains for dispatching.
func groupFrame(canReject bool) *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet}
	prerouting := &nft.Chain{Name: "prerouting", Hook: &nft.Hook{Number: nft.HookPrerouting, Priority: beforeDestNAT}}
	forward := &nft.Chain{Name: "forward", Hook: &nft.Hook{Number: nft.HookForward}}
	output := &nft.Chain{Name: "output", Hook: &nft.Hook{Number: nft.HookOutput}} // IPVS forwards through this hook
	t.Chains = []*nft.Chain{prerouting, forward, output}
	for _, s := range ruleset.Families {
		t.Sets = append(t.Sets, recordSets(refusedSet+s.Digit(), flowKey(s), "server . protocol . port . client")...)
		prerouting.Add("", s.Key(s.SrcAddr()).In(workloadsSet+s.Digit()), ruleset.GoTo(dispatchChainName(true, s)))
		for _, c := range []*nft.Chain{forward, output} {
			c.Add("", s.Key(s.DstAddr()).In(workloadsSet+s.Digit()), ruleset.GoTo(dispatchChainName(false, s)))
		}
		for _, d := range ruleset.Directions {
			t.Chains = append(t.Chains, denyChain(d, false, s))
			if canReject {
				t.Chains = append(t.Chains, denyChain(d, true, s))
			}
		}
	}
	if canReject {
		t.Chains = append(t.Chains, rejectChain())
	}
	return t
}

func dispatchChainName(sent bool, s ruleset.Family) string {
	if sent {
		return "sent" + s.Digit()
	}
	return "received" + s.Digit()
}

// addrSets returns a set of addresses for each family.
func addrSets(name string, addrs []netip.Addr) (out []*nft.Set) {
	for _, s := range ruleset.Families {
		var keys ruleset.KeyBuilder
		for _, a := range addrs {
			if a.Is6() == s.V6 {
				keys.Addr(a)
				keys.Done()
			}
		}
		out = append(out, &nft.Set{Name: name + s.Digit(), Key: nft.Key{s.AddrPart()}, Members: keys.Keys(false)})
	}
	return out
}

// build returns the table for the current users. It caches the chains of each denial in the denial.
func (g *groups) build(name string) *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet, Name: name, Chains: slices.Clone(g.frame.Chains)}
	t.Sets = slices.Concat(g.frame.Sets, addrSets(workloadsSet, slices.Collect(maps.Keys(g.users))))
	for _, list := range g.lists {
		for _, set := range list.sets {
			t.Sets = append(t.Sets, set.Set)
		}
	}
	dispatch := map[string]*nft.Chain{}
	for _, s := range ruleset.Families {
		for _, sent := range []bool{true, false} {
			c := &nft.Chain{Name: dispatchChainName(sent, s)}
			dispatch[c.Name] = c
			t.Chains = append(t.Chains, c)
		}
	}
	addrs := g.addrsByDenial()
	for _, name := range slices.Sorted(maps.Keys(g.denials)) {
		d := g.denials[name]
		t.Sets = append(t.Sets, addrSets(name+"_"+workloadsSet, addrs[name])...)
		needsChains := d.chains == nil
		for _, p := range d.allPackets() {
			c := dispatch[dispatchChainName(p.sent(), p.Family)]
			c.Rules = append(c.Rules, p.dispatch())
			if needsChains {
				d.chains = append(d.chains, p.buildChains(g.lists[listName(d.Group)].sets)...)
			}
		}
		t.Chains = append(t.Chains, d.chains...)
	}
	t.Sort()
	return t
}
