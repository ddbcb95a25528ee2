package lint

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// defaultBound is the default limit on rule comparisons. It corresponds to a few seconds of work.
const defaultBound = 5_000_000

// isRelevant reports whether q must be considered when p is checked. Active policies are compared
// with each other. A shadow is compared with all active policies except the one that it replaces.
func isRelevant(q, p *policy.Policy) bool {
	switch {
	case q == p:
		return true
	case q.Shadow && !p.Shadow:
		return false
	case p.Shadow && !q.Shadow:
		return p.Key() != q.Key()
	}
	return true
}

// priority returns the priority of the rule's policy, or the default.
func (r *rule) priority() int32 {
	if r.owner.Spec.Priority == 0 && !tiered(r.owner) {
		return defaultPriority
	}
	return r.owner.Spec.Priority
}

const defaultPriority = 1000

// before reports whether r is always evaluated before other.
//
// Tiers are evaluated in order. The admin and baseline tiers are ordered by priority, name and position. Namespaced
// policies are ordered by priority, and then Deny before Allow.
func (r *rule) before(other *rule) bool {
	switch {
	case r.tier() != other.tier():
		return tierOrder[r.tier()] < tierOrder[other.tier()]
	case r.priority() != other.priority():
		return r.priority() < other.priority()
	case r.tier() == policy.NamespaceTier:
		return r.Action == policy.ActionDeny && other.Action != policy.ActionDeny
	case r.owner != other.owner:
		return r.owner.Name < other.owner.Name
	}
	return r.position < other.position
}

func (r *rule) tier() policy.Tier { return r.owner.Spec.Tier }

var tierOrder = map[policy.Tier]int{policy.AdminTier: 0, policy.NamespaceTier: 1, policy.BaselineTier: 2}

// anchor is a namespace name and a label that a rule's subject requires. Rules are indexed by their anchor, to avoid
// comparing all pairs: a rule can be covered only by rules whose anchor its own subject requires too.
type anchor struct {
	dir        policy.Direction
	namespace  string // empty if no single namespace is required
	key, value string // empty if no single label value is required
}

// order finds shadowed, redundant and contradictory rules.
func (l *linter) order() {
	live := slices.DeleteFunc(slices.Clone(l.rules), func(r *rule) bool {
		expired := !l.options.Now.IsZero() && r.expired(l.options.Now)
		return expired || r.subject.never() || l.isIneffective(r)
	})
	o := &ordering{
		linter:      l,
		live:        live,
		ineffective: map[*rule]bool{},
		byAnchor:    map[anchor][]*rule{},
		byTier:      map[policy.Tier]map[policy.Action][]*rule{},
	}
	for _, r := range live {
		a := r.anchors()[0]
		t := r.tier()
		o.byAnchor[a] = append(o.byAnchor[a], r)
		if o.byTier[t] == nil {
			o.byTier[t] = map[policy.Action][]*rule{}
		}
		o.byTier[t][r.Action] = append(o.byTier[t][r.Action], r)
	}
	for _, r := range slices.Backward(live) { // of rules that cover each other, the later ones are reported
		o.checkRule(r)
	}
	o.collisions()
	if o.pairs > o.options.Bound && len(live) > 0 {
		l.add(live[0].owner, "", checkTooMany,
			"%d rules are too many to compare pairwise; shadowed and redundant ones may be missing", len(live)).
			fix("lint one namespace at a time")
	}
}

// isIneffective reports whether the rule has no effect because policyTypes omits its direction.
func (l *linter) isIneffective(r *rule) bool {
	return !tiered(r.owner) && len(r.owner.Spec.PolicyTypes) > 0 && !slices.Contains(r.owner.Spec.PolicyTypes, typeOf(r.dir))
}

// anchors lists the anchors of the rules that may cover r, starting with its own.
func (r *rule) anchors() []anchor {
	namespaces := []string{""}
	if c, ok := r.subject.namespaces[nameLabel]; ok && c.single() {
		namespaces = []string{c.values[0], ""}
	}
	var keys []string
	for k, c := range r.subject.own {
		if c.single() {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	var out []anchor
	for _, namespace := range namespaces {
		for _, k := range keys {
			out = append(out, anchor{r.dir, namespace, k, r.subject.own[k].values[0]})
		}
		out = append(out, anchor{dir: r.dir, namespace: namespace})
	}
	return out
}

// ordering holds the state of one call of linter.order.
type ordering struct {
	*linter
	live        []*rule
	byAnchor    map[anchor][]*rule
	byTier      map[policy.Tier]map[policy.Action][]*rule
	ineffective map[*rule]bool // rules that were reported as ineffective, and therefore no longer cover others
}

// candidates calls visit for every rule that may cover r.
func (o *ordering) candidates(r *rule, visit func(*rule)) {
	for _, a := range r.anchors() {
		for _, b := range o.byAnchor[a] {
			if !o.countPair() {
				return
			}
			if b == r || o.ineffective[b] || b.Action == policy.ActionPass {
				continue
			}
			if isRelevant(b.owner, r.owner) && b.outlives(r) && r.intersects(b) && r.subject.within(b.subject) {
				visit(b)
			}
		}
	}
}

// checkRule checks whether r is shadowed or redundant.
func (o *ordering) checkRule(r *rule) {
	if slices.ContainsFunc(r.peers, emptyBlock) {
		return // checkExcept has already reported the empty block
	}
	var before []*rule       // rules that are evaluated before r, and so can shadow it
	var replacements []*rule // other rules that would give the same verdict without r
	o.candidates(r, func(b *rule) {
		switch {
		case b.before(r):
			// A rule of an earlier tier counts only if it is an admin rule that no Pass rule can skip.
			if b.tier() == r.tier() || (b.tier() == policy.AdminTier && !o.mayBePassed(b, r)) {
				before = append(before, b)
			}
		case o.canReplace(b, r):
			replacements = append(replacements, b)
		}
	})
	if used, all := cover(r, before); all {
		o.ineffective[r] = true
		o.reportShadowed(r, used)
		return
	}
	sameAction := slices.DeleteFunc(append(replacements, before...), func(b *rule) bool { return b.Action != r.Action })
	if used, all := cover(r, sameAction); all {
		o.ineffective[r] = true
		o.redundant(r, used)
	}
}

// canReplace reports whether b, which is not evaluated before r, would give r's traffic the same verdict without r. Of
// two equivalent rules, only the earlier one can replace the other.
func (o *ordering) canReplace(b, r *rule) bool {
	if b.Action != r.Action || b.tier() != r.tier() {
		return false
	}
	isLaterCopy := b.index > r.index && r.coveredBy(b) && b.coveredBy(r)
	return !isLaterCopy && !o.between(r, b)
}

// mayBePassed reports whether a Pass rule before b may send traffic of r to the next tier.
func (o *ordering) mayBePassed(b, r *rule) bool {
	return o.overlaps(r, o.byTier[policy.AdminTier][policy.ActionPass], func(x *rule) bool { return x.before(b) })
}

// between reports whether a rule with a different action, evaluated between r and b, may match traffic of r. If so, b
// does not make r redundant.
func (o *ordering) between(r, b *rule) bool {
	if r.tier() == policy.NamespaceTier && r.priority() == b.priority() {
		return false // within one priority, rules with the same action are adjacent
	}
	for action, list := range o.byTier[r.tier()] {
		if action != r.Action && o.overlaps(r, list, func(x *rule) bool { return !x.before(r) && x.before(b) }) {
			return true
		}
	}
	return false
}

// overlaps reports whether r may overlap any rule in list for which counts returns true. Once the comparison limit is
// reached it returns true, which suppresses the finding.
func (o *ordering) overlaps(r *rule, list []*rule, counts func(*rule) bool) bool {
	for _, x := range list {
		if !o.countPair() {
			return true
		}
		if counts(x) && !x.disjoint(r) {
			return true
		}
	}
	return false
}

// collisions reports cluster-wide policies of the same tier and priority that disagree about a connection.
func (o *ordering) collisions() {
	type level struct {
		tier     policy.Tier
		priority int32
	}
	groups := map[level][]*rule{}
	for _, r := range o.live {
		if r.tier() != policy.NamespaceTier {
			k := level{r.tier(), r.owner.Spec.Priority}
			groups[k] = append(groups[k], r)
		}
	}
	reported := map[[2]*policy.Policy]bool{}
	for _, list := range groups {
		for i, a := range list {
			for _, b := range list[:i] {
				if !o.countPair() {
					return
				}
				pair := [2]*policy.Policy{a.owner, b.owner}
				if a.owner == b.owner || reported[pair] {
					continue
				}
				if a.Action == b.Action || !isRelevant(b.owner, a.owner) || a.disjoint(b) {
					continue
				}
				reported[pair] = true
				o.add(a.owner, "spec.priority", checkCollision,
					"%s and %s have the same priority %d and different verdicts; they are evaluated in order of name",
					a, b, a.owner.Spec.Priority).
					fix("give one of them another priority")
			}
		}
	}
}
