package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Set is an immutable collection of compiled policies. With, Without, At and Promoted return new sets.
type Set struct {
	policies []*compiled            // the active policies, sorted by namespace, name and kind
	spaces   map[string][]*compiled // the namespaced policies by namespace, in order of evaluation
	tiers    [3][]*compiled         // the cluster-wide policies by tier, in order of evaluation
	shadows  []*compiled            // sorted by namespace, name and kind
	grants   []*compiled            // the active policies that grant addresses
	lookups  []*compiled            // the active policies that restrict lookups
	closes   bool                   // an active policy has allowNode: false
	links    links                  // see linked
}

// NewSet compiles policies into a set. It returns the joined errors of all invalid policies (see
// [Parse]). Two policies with the same key are an error too, unless exactly one of them is a
// shadow.
func NewSet(policies ...Policy) (*Set, error) {
	var errs []error
	seen := make(map[policySlot]*Policy, len(policies))
	list := make([]*compiled, 0, len(policies))
	for i := range policies {
		p := &policies[i]
		at := policySlot{p.Key(), p.Shadow}
		if first := seen[at]; first != nil {
			errs = append(errs, fmt.Errorf("%s%s is already defined%s", place(p), p.Key(), where(first)))
			continue
		}
		seen[at] = p
		c, err := compile(*p)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		list = append(list, c)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return newSet(list), nil
}

// newSet indexes compiled policies.
func newSet(list []*compiled) *Set {
	slices.SortFunc(list, func(a, b *compiled) int { return compareKeys(a.Key(), b.Key()) })
	markTwins(list)
	resolveGroups(list)
	return indexed(list)
}

// indexed returns the set of policies that are sorted by key and have their final names and groups.
func indexed(list []*compiled) *Set {
	s := &Set{policies: make([]*compiled, 0, len(list)), spaces: map[string][]*compiled{}}
	for _, c := range list {
		switch {
		case c.Shadow:
			s.shadows = append(s.shadows, c)
			continue
		case c.Kind == KindAddressGroup: // it has no rules to evaluate
		case c.spaces != nil:
			s.tiers[c.Spec.Tier] = append(s.tiers[c.Spec.Tier], c)
		default:
			s.spaces[c.Namespace] = append(s.spaces[c.Namespace], c)
		}
		s.policies = append(s.policies, c)
		s.closes = s.closes || c.Spec.NoNode
		if c.Spec.Lookups != nil {
			s.lookups = append(s.lookups, c)
		}
		if c.grant != nil {
			s.grants = append(s.grants, c)
		}
	}
	for _, tier := range s.tiers {
		slices.SortStableFunc(tier, comparePriorities)
	}
	for _, list := range s.spaces {
		slices.SortStableFunc(list, comparePriorities)
	}
	return s
}

// markTwins disambiguates policies of different kinds that share a name, by adding the kind to their names and to the
// names of their rules. The list must be sorted by key.
func markTwins(list []*compiled) {
	same := func(a, b *compiled) bool { return a.Namespace == b.Namespace && a.Name == b.Name }
	for from := 0; from < len(list); {
		to := from + 1
		for to < len(list) && same(list[from], list[to]) {
			to++
		}
		twin := list[from].Kind != list[to-1].Kind
		for i, c := range list[from:to] {
			if c.twin != twin {
				list[from+i] = c.withKindInName(twin)
			}
		}
		from = to
	}
}

// withKindInName returns a copy of the policy whose name and rule names include the kind if twin is
// true, and omit it otherwise.
func (c *compiled) withKindInName(twin bool) *compiled {
	p := *c.Policy
	copied := *c
	p.twin = twin
	copied.Policy = &p
	out := copied.deepCopy()
	for side := range out.directions {
		for _, list := range [][]rule{side.rules, side.ended} {
			for i := range list {
				list[i].name = p.ruleName(list[i].dir, list[i].index)
			}
		}
	}
	return out
}

// comparePriorities orders the policies of a tier: "Policies with lower priority values have higher precedence."
// Policies with equal priority stay in name order, because callers apply a stable sort to a list sorted by key.
func comparePriorities(a, b *compiled) int { return cmp.Compare(a.priority(), b.priority()) }

// defaultPriority is the priority of a NetworkPolicy, and the default of the native kinds.
const defaultPriority = 1000

// priority returns the policy's priority within its tier.
func (c *compiled) priority() int32 {
	if c.Spec.Tier == NamespaceTier && (c.Kind == KindNetworkPolicy || c.Spec.Priority == 0) {
		return defaultPriority
	}
	return c.Spec.Priority
}

// place returns the source of a policy as the prefix of a message, or "".
func place(p *Policy) string {
	if p.Source == "" {
		return ""
	}
	return p.Source + ": "
}

// where returns the source of a policy as the suffix of a message, or "".
func where(p *Policy) string {
	if p.Source == "" {
		return ""
	}
	return " at " + p.Source
}

func compareKeys(a, b Key) int {
	if c := strings.Compare(a.Namespace, b.Namespace); c != 0 {
		return c
	}
	if c := strings.Compare(a.Name, b.Name); c != 0 {
		return c
	}
	return strings.Compare(a.Kind, b.Kind)
}

// With returns the set with policies added, replacing those with the same key. A shadow replaces only a shadow. The
// errors are those of [NewSet].
func (s *Set) With(policies ...Policy) (*Set, error) {
	fresh, err := NewSet(policies...)
	if err != nil {
		return nil, err
	}
	return newSet(slices.Concat(fresh.policies, fresh.shadows,
		notReplaced(s.policies, fresh.policies), notReplaced(s.shadows, fresh.shadows))), nil
}

// notReplaced returns the old policies that no fresh one replaces.
func notReplaced(old, fresh []*compiled) []*compiled {
	taken := make(map[Key]bool, len(fresh))
	for _, c := range fresh {
		taken[c.Key()] = true
	}
	return slices.DeleteFunc(slices.Clone(old), func(c *compiled) bool { return taken[c.Key()] })
}

// Without returns the set without the policies and shadows that have the given keys. Unknown keys
// are ignored.
func (s *Set) Without(keys ...Key) *Set {
	removed := make(map[Key]bool, len(keys))
	for _, k := range keys {
		removed[k] = true
	}
	return newSet(slices.DeleteFunc(slices.Concat(s.policies, s.shadows), func(c *compiled) bool { return removed[c.Key()] }))
}

// Shadows lists the policies that are evaluated but not enforced, by namespace, name and kind. The caller must not
// modify them.
func (s *Set) Shadows() []*Policy { return policiesOf(s.shadows) }

// Promoted returns the set with the shadows of the given keys made active, or all shadows if no key
// is given. Each replaces the active policy that has its key, or its name without [ShadowSuffix].
func (s *Set) Promoted(keys ...Key) *Set {
	requested := make(map[Key]bool, len(keys))
	for _, k := range keys {
		requested[k] = true
	}
	var activated, remaining []*compiled
	replaced := map[Key]bool{}
	for _, c := range s.shadows {
		if len(keys) > 0 && !requested[c.Key()] {
			remaining = append(remaining, c)
			continue
		}
		p := *c.Policy
		p.Shadow = false
		promoted := *c
		promoted.Policy = &p
		activated = append(activated, promoted.deepCopy())
		if key, ok := p.replaces(); ok {
			replaced[key] = true
		}
	}
	kept := slices.DeleteFunc(notReplaced(s.policies, activated), func(c *compiled) bool { return replaced[c.Key()] })
	return newSet(slices.Concat(activated, remaining, kept))
}

// deepCopy returns a copy of c with its own rules, which point to the copy.
func (c compiled) deepCopy() *compiled {
	out := &c
	out.egress = out.egress.copyFor(out)
	out.ingress = out.ingress.copyFor(out)
	return out
}

// copyFor returns a copy of the rules that belongs to another policy. It returns nil for nil.
func (s *sideRules) copyFor(owner *compiled) *sideRules {
	if s == nil {
		return nil
	}
	copied := &sideRules{isolates: s.isolates, rules: slices.Clone(s.rules), ended: slices.Clone(s.ended)}
	for _, list := range [][]rule{copied.rules, copied.ended} {
		for i := range list {
			list[i].policy = owner
		}
	}
	return copied
}

// Len returns the number of active policies.
func (s *Set) Len() int { return len(s.policies) }

// Policies lists the active policies by namespace, name and kind. The caller must not modify them.
func (s *Set) Policies() []*Policy { return policiesOf(s.policies) }

func policiesOf(list []*compiled) []*Policy {
	out := make([]*Policy, len(list))
	for i, c := range list {
		out[i] = c.Policy
	}
	return out
}

// Find returns the active policy with the given key, or nil.
func (s *Set) Find(k Key) *Policy { return find(s.policies, k) }

// FindShadow returns the shadow with the given key, or nil.
func (s *Set) FindShadow(k Key) *Policy { return find(s.shadows, k) }

func find(sorted []*compiled, k Key) *Policy {
	i, ok := slices.BinarySearchFunc(sorted, k, func(c *compiled, k Key) int { return compareKeys(c.Key(), k) })
	if !ok {
		return nil
	}
	return sorted[i].Policy
}
