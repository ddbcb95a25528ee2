package permit

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A call to a name is a lookup and a connection, and its server has addresses too, which other rules may decide.

// host returns the pattern of DNS names that is the other end, or "".
func (s *side) host() string { return normalName(s.other.Peer.DNSName) }

// overlaps returns the parties that are part of a side under both an address and a name. peers are those of its end.
func (s *side) overlaps(peers []*effect.Party) (out []*effect.Party) {
	if s.host() == "" {
		return effect.Overlaps(peers)
	}
	for _, a := range s.addrs {
		out = append(out, effect.HostAt(s.host(), a))
	}
	return out
}

// inKnownFamilies limits the parties for a host to the address families that it is known to have, so that a rule for all
// of IPv6 does not count as allowing a host of IPv4.
func (s *side) inKnownFamilies(peers []*effect.Party) []*effect.Party {
	if len(s.addrs) == 0 || strings.ContainsAny(s.host(), "*?") {
		return peers
	}
	isForeign := func(example netip.Addr) bool {
		return !slices.ContainsFunc(s.addrs, func(a netip.Addr) bool { return a.Is4() == example.Is4() })
	}

	out := slices.Clone(peers)
	for i, p := range out {
		if p.Kind == effect.Name && p.Name == s.host() {
			host := *p
			host.Addrs = slices.DeleteFunc(slices.Clone(p.Addrs), isForeign)
			out[i] = &host
		}
	}
	return out
}

// allowName completes a side whose connections are allowed.
func (w *Writer) allowName(s *side, explicit bool) error {
	pods := w.universe.Of(s.subject.Service)
	if s.host() == "" {
		isRestricted := func(p *effect.Party) bool { return effect.Permanent(w.setOf(s)).Lookups(p.Workload).Restricted() }
		if explicit && s.direction == policy.Egress && s.isRange() && slices.ContainsFunc(pods, isRestricted) {
			service := w.nameOf(s.subject)
			w.notef("the lookups of %s stay restricted, so calls to new names still fail; allow each name, or all of them: %s",
				service, command.Allow(command.Lookup(service, policy.EveryName)))
		}
		return nil
	}

	// The list takes a permanent name. Only a rule can expire, or add to a list that is still a shadow.
	if s.rule.Expires.IsZero() {
		if err := w.allowLookup(s.subject, s.host()); err != nil {
			return err
		}
	}
	for _, set := range w.horizons(s.rule.Expires, w.setOf(s)) {
		if !mayLookUp(w.lookupsIn(set, pods), s.host()) {
			if err := w.addAllow(s, nil); err != nil {
				return err
			}
			break
		}
	}
	return w.checkAddrs(s)
}

// checkAddrs returns an error if Deny rules block all known addresses of an allowed name.
func (w *Writer) checkAddrs(s *side) error {
	if len(s.addrs) == 0 {
		w.noteDeniedBlocks(s)
	}

	var blocked []matchedRule
	for _, a := range s.addrs {
		rulings := w.matchedRulesFor(s, effect.HostAt(s.host(), a))
		if i := slices.IndexFunc(rulings, func(r matchedRule) bool { return !r.Allow && !isDefault(r) }); i >= 0 {
			blocked = append(blocked, rulings[i])
			w.notef("%s still denies %s, an address of %s", describe(rulings[i]), a, s.host())
		}
	}
	if len(blocked) > 0 && len(blocked) == len(s.addrs) {
		return fmt.Errorf("%s denies its address %s; edit that rule, or allow the address", describe(blocked[0]), s.addrs[0])
	}
	return nil
}

// DeniesKnownAddrs reports whether the server of a call is a name with known addresses, and policy denies the call at
// each of them. A rule for the name may still allow it at a new one.
func (w *Writer) DeniesKnownAddrs(c Call) bool {
	for _, s := range c.sides() {
		if s.host() == "" || len(s.addrs) == 0 || w.prepare(s) != nil {
			continue
		}
		isAllowed := func(a netip.Addr) bool {
			return slices.ContainsFunc(w.matchedRulesFor(s, effect.HostAt(s.host(), a)), func(r matchedRule) bool { return r.Allow })
		}
		return !slices.ContainsFunc(s.addrs, isAllowed)
	}
	return false
}

// noteDeniedBlocks names a Deny rule that blocks an allowed name if that leads to its addresses.
func (w *Writer) noteDeniedBlocks(s *side) {
	for _, block := range w.outsideBlocks(s) {
		rulings := w.matchedRulesFor(s, effect.HostAt(s.host(), block.Addrs[0]))
		if i := slices.IndexFunc(rulings, func(r matchedRule) bool { return !r.Allow && !isDefault(r) }); i >= 0 {
			w.notef("no address of %s is known; if it leads to %s, %s still denies the call", s.host(), block.Name, describe(rulings[i]))
			return
		}
	}
}

// outsideBlocks returns the ranges of outside addresses that the permanent rules of a side distinguish.
func (w *Writer) outsideBlocks(s *side) (out []*effect.Party) {
	for _, subject := range w.universe.Of(s.subject.Service) {
		for _, peer := range w.universe.Peers(subject, s.direction, effect.Permanent(w.setOf(s))) {
			if peer.Kind == effect.Block && w.View.InWorld(peer.Addrs[0]) {
				out = append(out, peer)
			}
		}
	}
	return out
}

// matchedRulesFor returns the permanent rules that decide the ports of a side and one outside host.
func (w *Writer) matchedRulesFor(s *side, host *effect.Party) (out []matchedRule) {
	for _, r := range w.allPortsFor(s, host) {
		r.Ports = r.Ports.And(s.ports)
		if len(r.Ports) > 0 {
			out = append(out, r)
		}
	}
	return out
}

func (w *Writer) allPortsFor(s *side, host *effect.Party) (out []matchedRule) {
	set := effect.Permanent(w.setOf(s))
	for _, subject := range w.universe.Of(s.subject.Service) {
		for _, r := range w.universe.Access(set, subject, s.direction).Rulings(host) {
			out = append(out, matchedRule{Ruling: r, direction: s.direction})
		}
	}
	return out
}

// resolves reports whether the other end of a side is a name that all workloads of its subject may look up.
func (w *Writer) resolves(s *side) bool {
	return s.host() != "" && mayLookUp(w.lookupsOf(s.subject), s.host())
}

// keepLookup lists a name whose dnsName rule was removed, if rules for addresses still allow other ports of it.
func (w *Writer) keepLookup(s *side) error {
	notOther := effect.DNSPorts.Or(s.ports)
	allowsOther := func(r matchedRule) bool { return r.Allow && len(r.Ports.Without(notOther)) > 0 }

	isName := func(p *effect.Party) bool { return p.Kind == effect.Name && p.Name == s.host() }
	peers := w.universe.Peers(w.universe.Of(s.subject.Service)[0], s.direction, s.scope)
	for _, host := range append(slices.DeleteFunc(peers, func(p *effect.Party) bool { return !isName(p) }), s.overlaps(nil)...) {
		if slices.ContainsFunc(w.allPortsFor(s, host), allowsOther) {
			return w.allowLookup(s.subject, s.host())
		}
	}
	return nil
}

// cannotResolve reports whether a call to a name stops at its lookup, now and later, and no client is known to have an
// address of it.
func (w *Writer) cannotResolve(s *side) bool {
	if s.host() == "" || len(s.addrs) > 0 || s.aliased || (w.Enforces != nil && !w.Enforces(s.subject)) {
		return false
	}
	for _, set := range w.horizons(s.rule.Expires, w.setOf(s)) {
		for _, pod := range w.universe.Of(s.subject.Service) {
			if rules := set.LookupsIn(w.View, pod.Workload); !rules.Stops() || deniesLookup(rules, s.host()) != nil {
				return false
			}
		}
	}
	return true
}

// Doubt returns an error if a denied call to a name without a known address may still pass by a rule for addresses.
func (w *Writer) Doubt(c Call) error {
	for _, s := range c.sides() {
		if s.host() == "" || len(s.addrs) > 0 || w.cannotResolve(s) {
			continue
		}
		for _, block := range w.outsideBlocks(s) {
			rulings := w.matchedRulesFor(s, block)
			if i := slices.IndexFunc(rulings, func(r matchedRule) bool { return r.Allow && r.Policy != nil }); i >= 0 {
				return fmt.Errorf("no address of %s is known, and %s allows %s; if the name leads there, deny its address",
					s.host(), describe(rulings[i]), block.Name)
			}
		}
	}
	return nil
}

// orDenyAddress adds to an error the advice to deny the address of a side's name in its place, if that is known.
func (s *side) orDenyAddress(err error) error {
	if len(s.addrs) != 1 {
		return err
	}
	call := s.named
	call.Server = s.addrs[0].String()
	return command.Errorf("%w, or deny the address, which other names may share: %s", err, command.Deny(call))
}
