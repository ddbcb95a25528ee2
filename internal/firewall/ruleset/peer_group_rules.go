package ruleset

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// permissionSet returns the set for a group's permissions of one direction and form, without elements. There is no
// such set for FormPeer.
func (g PeerGroup) permissionSet(d policy.Direction, form policy.Form) *nft.Set {
	s := &nft.Set{
		Name:     g.Name + "_" + d.String(),
		Key:      nft.Key{nft.InetProto, nft.InetService},
		Interval: form != policy.FormPort,
	}
	switch form {
	case policy.FormPeer:
		return nil
	case policy.FormRange:
		s.Name += "_ranges"
	case policy.FormTypes:
		s.Name += "_icmp"
		s.Key[1] = Family{V6: g.v6()}.icmpKey()[1]
	}
	return s
}

// PermissionSets returns the sets of a group's protocols and ports.
func (g PeerGroup) PermissionSets() (out []*nft.Set) {
	for _, d := range Directions {
		for _, form := range peerForms {
			s := g.permissionSet(d, form)
			if s == nil || !g.has(d, form) {
				continue
			}
			var keys KeyBuilder
			for p := range g.permissions(d) {
				if p.form != form {
					continue
				}
				keys.permission(form, p.protoLo, p.portLo)
				if s.Interval {
					keys.permission(form, p.protoHi, p.portHi)
				}
			}
			s.Members = keys.Keys(s.Interval)
			out = append(out, s)
		}
	}
	return out
}

// permission packs protocol . port, or protocol . type.
func (p *KeyBuilder) permission(form policy.Form, proto uint8, port uint16) {
	p.Proto(proto)
	if form == policy.FormTypes {
		p.Proto(uint8(port))
	} else {
		p.Port(port)
	}
	p.Done()
}

// GroupConditions calls do for each group of this family that has permissions of a direction and form. The clauses
// match the protocols and ports of those permissions, but not the peer. For FormTypes, at.Port is the ICMP type.
func (s Family) GroupConditions(groups []PeerGroup, d policy.Direction, form policy.Form, at PairAt, do func(PeerGroup, []nft.Clause)) {
	for _, g := range groups {
		if g.v6() != s.V6 || !g.has(d, form) {
			continue
		}
		var conditions []nft.Clause
		if set := g.permissionSet(d, form); set != nil {
			conditions = append(conditions, s.known().Key(at.Protocol, at.Port).In(set.Name))
		}
		do(g, conditions)
	}
}

// groupRules returns a rule for each group that has permissions of a direction and form. Each rule starts with the
// clauses before and ends with the clauses after.
func (s Family) groupRules(spec Spec, d policy.Direction, form policy.Form, at PairAt, before, after []nft.Clause) (out [][]nft.Clause) {
	s.GroupConditions(spec.groups, d, form, at, func(g PeerGroup, conditions []nft.Clause) {
		isMember := s.Key(at.peer).In(g.Name)
		out = append(out, slices.Concat(before, []nft.Clause{isMember}, conditions, after))
	})
	return out
}

// exact returns the rules, each as a list of clauses, that match the exact permissions of a direction: one peer,
// protocol and port. Each rule starts with the clauses in given.
func (s Family) exact(spec Spec, d policy.Direction, at PairAt, given ...nft.Clause) [][]nft.Clause {
	if !Isolates(spec, d) {
		return nil
	}
	own := append(slices.Clip(given), s.pair(at).In(d.String()+s.Digit()))
	return append([][]nft.Clause{own}, s.groupRules(spec, d, policy.FormPort, at, given, nil)...)
}

// anyPort returns the rules that match peers that are allowed on every port. Each rule ends with the clauses in
// notDenied.
func (s Family) anyPort(spec Spec, d policy.Direction, peer Field, notDenied []nft.Clause) [][]nft.Clause {
	own := append([]nft.Clause{s.Key(peer).In(d.String() + s.Digit() + "_any")}, notDenied...)
	return append(s.groupRules(spec, d, policy.FormPeer, PairAt{peer: peer}, nil, notDenied), own)
}

// ranges returns the rules that match CIDR blocks and ranges of ports or protocols. Each rule ends with the clauses in
// notDenied.
func (s Family) ranges(spec Spec, d policy.Direction, at PairAt, notDenied []nft.Clause) [][]nft.Clause {
	own := append([]nft.Clause{s.pair(at).In(d.String() + s.Digit() + "_nets")}, notDenied...)
	return append(s.groupRules(spec, d, policy.FormRange, at, nil, notDenied), own)
}

// GroupsIn returns the groups whose sets are in some tables, which may have been read from the kernel.
func GroupsIn(tables ...*nft.Table) (out []PeerGroup) {
	for _, t := range tables {
		for _, s := range t.Sets {
			if m, compiled := s.Source.(*members); compiled {
				out = append(out, m.PeerGroup)
			} else if strings.HasPrefix(s.Name, GroupPrefix) && len(s.Key) == 1 {
				out = append(out, readGroup(t, s)...)
			}
		}
	}
	return sortGroups(out)
}

// readGroup reconstructs the group of an address set by finding the signature whose hash is in the set's name. It
// returns nothing if the group's permissions were altered.
func readGroup(t *nft.Table, members *nft.Set) []PeerGroup {
	v6 := members.Key[0] == nft.IPv6Addr
	stub := PeerGroup{newSignature(v6, nil), members.Name} // has only the family and name, which identify the group's sets
	egressCandidates := stub.candidates(t, policy.Egress)
	ingressCandidates := stub.candidates(t, policy.Ingress)
	for _, egress := range egressCandidates {
		for _, ingress := range ingressCandidates {
			signature := newSignature(v6, slices.Concat(egress, ingress))
			if g := newPeerGroup(signature); g.Name == members.Name {
				return []PeerGroup{g}
			}
		}
	}
	return nil
}

// candidates returns the two lists of permissions that a group in a table may have in a direction: those in its sets,
// or all ports. The sets alone cannot tell which applies, because a permission for all ports has no set.
func (g PeerGroup) candidates(t *nft.Table, d policy.Direction) [2][]permission {
	var inSets []permission
	for _, form := range peerForms {
		if s := g.permissionSet(d, form); s != nil && t.Set(s.Name) != nil {
			inSets = append(inSets, readPermissions(t.Set(s.Name), d, form)...)
		}
	}
	allPorts := []permission{{dir: d, form: policy.FormPeer}}
	return [2][]permission{inSets, allPorts}
}

func readPermissions(s *nft.Set, d policy.Direction, form policy.Form) (out []permission) {
	// A key has the protocol at offset 0, and the port or the ICMP type at offset 4.
	port := func(key string) uint16 {
		if form == policy.FormTypes {
			return uint16(key[4])
		}
		return uint16(key[4])<<8 | uint16(key[5])
	}
	for _, e := range s.Elements() {
		if e.End == "" {
			e.End = e.Key
		}
		if len(e.Key) == PortKeySize && len(e.End) == PortKeySize {
			ports := interval{protoLo: e.Key[0], protoHi: e.End[0], portLo: port(e.Key), portHi: port(e.End)}
			out = append(out, permission{d, form, ports})
		}
	}
	return out
}
