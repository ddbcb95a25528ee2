package policy

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// orderedRules is the rules of one side in order of evaluation. The first match decides:
//
//	admin tier      Pass skips the rest of the tier
//	namespace tier  by priority, then Deny before Allow
//	                if isolated: the built-in rule for DNS, then deny
//	baseline tier   only if not isolated, then allow
//
// A workload's traffic with itself precedes all of them, and so does traffic from its node unless closer is set.
type orderedRules struct {
	dir       Direction
	isolators []*compiled // the policies that isolate this side
	admin     []*rule
	spaces    []*rule // the namespace tier
	baseline  []*rule // empty if isolated
	noPolicy  bool    // no policy applies to this side

	closer *compiled // at ingress: the first policy with allowNode: false, if any

	tcpDNSDenial, udpDNSDenial *rule // at egress: the results of findDNSDenial
}

func (s *Set) orderedRules(w *identity.Workload, d Direction) orderedRules {
	l := orderedRules{dir: d}
	selecting := s.selecting(w, d)
	for _, c := range selecting {
		if c.sideRules(d).isolates {
			l.isolators = append(l.isolators, c)
		}
	}
	if d == Ingress {
		l.closer = closerAmong(selecting)
	}
	l.admin = rulesOf(s.cluster(AdminTier, w, d), d)
	l.spaces = denyFirst(selecting, d)
	if !l.isolated() {
		l.baseline = rulesOf(s.cluster(BaselineTier, w, d), d)
	}
	if d == Egress {
		l.tcpDNSDenial = l.findDNSDenial(identity.TCP)
		l.udpDNSDenial = l.findDNSDenial(identity.UDP)
	}
	l.noPolicy = !l.isolated() && len(l.admin)+len(l.spaces)+len(l.baseline) == 0
	return l
}

func (l *orderedRules) isolated() bool { return len(l.isolators) > 0 }

// rulesOf returns the rules of the policies in order.
func rulesOf(policies []*compiled, d Direction) []*rule {
	var out []*rule
	for _, c := range policies {
		side := c.sideRules(d)
		for i := range side.rules {
			out = append(out, &side.rules[i])
		}
	}
	return out
}

// denyFirst returns the rules of policies that are sorted by priority. Within each priority, Deny
// rules come first.
func denyFirst(policies []*compiled, d Direction) []*rule {
	out := rulesOf(policies, d)
	slices.SortStableFunc(out, func(a, b *rule) int {
		return cmp.Or(comparePriorities(a.policy, b.policy), ordered.CompareBool(a.action != ActionDeny, b.action != ActionDeny))
	})
	return out
}

// Ranks of matches that do not come from policy rules. Lower ranks are evaluated first.
const (
	rankAdmitted = -4      // a Service port that is allowed regardless of policy; see [Set.EgressAdmitting]
	rankVIP      = -3      // a Service port that was decided by its backends
	rankDecided  = -2      // the evaluator has already decided this port
	rankNode     = -1      // the built-in rule for the node
	rankLast     = 1 << 30 // the default, which applies if nothing matches
)

// each calls visit for every rule with its rank. The admin tier is ranked separately, because a Pass rule skips the rest
// of that tier.
func (l *orderedRules) each(visit func(r *rule, admin bool, rank int32)) {
	for i, r := range l.admin {
		visit(r, true, int32(i))
	}
	for i, r := range l.spaces {
		visit(r, false, int32(i))
	}
	for i, r := range l.baseline {
		visit(r, false, int32(len(l.spaces)+i))
	}
}

// precedes reports whether rule a is evaluated before rule b. nil stands for the default.
func (l *orderedRules) precedes(a, b *rule) bool {
	for _, tier := range [][]*rule{l.admin, l.spaces, l.baseline} {
		for _, r := range tier {
			if r == a || r == b {
				return r == a
			}
		}
	}
	return false
}

// dnsRank returns the rank of the built-in rule for DNS, which follows all namespaced rules.
func (l *orderedRules) dnsRank() int32 { return int32(len(l.spaces)) }
