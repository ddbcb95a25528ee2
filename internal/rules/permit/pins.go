package permit

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A call that only lacks an Allow rule passes again under a later answer or trial. A denial that no review decision can
// record is therefore pinned: it gets a Deny rule although that changes no verdict yet.

// pin gives a denied call a Deny rule in a separate policy at each end that denies it, unless it has one.
func (w *Writer) pin(sides []*side) {
	for _, s := range sides {
		separate := slices.DeleteFunc(w.about(s), func(p *policy.Policy) bool { return !policytext.IsSeparate(p) })
		var own []policy.Policy
		for _, p := range separate {
			own = append(own, *p)
		}
		if set, err := policy.NewSet(own...); err == nil && denied(w.matchedRules(s, set)) == nil {
			return
		}
	}
	for _, s := range sides {
		if denied(w.matchedRules(s, w.setOf(s))) == nil {
			_ = w.addDeny(s, "deny "+s.name()) // no Deny rule can have a name, and the call is denied all the same
		}
	}
}

// unpin removes the pins that are in the way of a side, so that a part of a denied range can be allowed, or a denied call
// for a limited time. A Deny rule that decides a verdict is no pin, and stays.
func (w *Writer) unpin(s *side) {
	for _, p := range w.about(s) {
		if !policytext.IsSeparate(p) || !w.mayEdit(p) {
			continue
		}
		allowing, denying := w.matchedRules(s, w.setOf(s))
		inTheWay := slices.ContainsFunc(denying, func(r matchedRule) bool { return r.Policy != nil && r.Policy.Key() == p.Key() && !r.partial })
		if len(allowing) > 0 || !inTheWay {
			continue
		}

		next := withComments(p)
		policytext.SetRules(&next, s.direction, policytext.Without(next.Rules(s.direction), func(part policy.Rule) bool {
			return part.Action == policy.ActionDeny && w.matchesAny(s, p, part)
		}))
		reasons.Of(p).Annotate(&next)
		if d, err := w.with(next); err == nil && w.changesNothing(d, p) {
			w.draft = d
			w.notef("this removes your denial in %s; its other calls stay denied only while no rule allows them", p.Key())
		}
	}
}

// changesNothing reports whether a draft gives the pods of a policy the same verdicts as the current one.
func (w *Writer) changesNothing(next draft, p *policy.Policy) bool {
	for range w.changes(time.Time{}, next, w.universe.Selected(p)) {
		return false
	}
	return true
}

// Bans reports whether [Writer.Deny] has denied a port of a server, which may be nil, to an outside address.
func Bans(set *policy.Set, client netip.Addr, server *identity.Workload, port policy.Port) bool {
	if server == nil {
		return false
	}
	matches := func(x reasons.Permission) bool {
		if x.Peer == nil || x.Peer.IPBlock == nil {
			return false
		}
		block, err := netip.ParsePrefix(x.Peer.IPBlock.CIDR)
		return err == nil && block.Contains(client) && x.CoversPort(&port)
	}
	return slices.ContainsFunc(set.About(server, policy.Ingress), func(p *policy.Policy) bool {
		return policytext.IsSeparate(p) && slices.ContainsFunc(p.Spec.Ingress, func(r policy.Rule) bool {
			return r.Action == policy.ActionDeny && slices.ContainsFunc(reasons.Split(policy.Ingress, r), matches)
		})
	})
}
