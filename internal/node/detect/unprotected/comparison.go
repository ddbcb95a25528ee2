package unprotected

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// comparison compares a set of policies with earlier ones. It keeps what is costly, because many services share an earlier set.
type comparison struct {
	view    *identity.View
	set     *policy.Set
	isBrief bool // the set is active for only a moment, so rules that expire count too

	commanded map[commandsKey]map[api.PolicyName]string
	confirmed map[confirmedKey]*policy.Set
	permanent map[*policy.Set]*policy.Set
	universes map[*policy.Set]*effect.Universe // by the earlier set
}

type commandsKey struct {
	set           *policy.Set
	until, lostAt time.Time
	namespace     string
}

type confirmedKey struct {
	set       *policy.Set
	commanded string
}

func newComparison(view *identity.View, set *policy.Set) *comparison {
	return &comparison{
		view: view, set: set,
		commanded: map[commandsKey]map[api.PolicyName]string{}, confirmed: map[confirmedKey]*policy.Set{},
		permanent: map[*policy.Set]*policy.Set{}, universes: map[*policy.Set]*effect.Universe{},
	}
}

// narrows reports whether the set takes a permission from the workloads of a finding, in a part that is not enforced now.
func (c *comparison) narrows(earlier []enforcement, f finding) bool {
	return len(f.workloads) > 0 && slices.ContainsFunc(earlier, func(e enforcement) bool { return c.allowsLess(e, f) })
}

func (c *comparison) allowsLess(e enforcement, f finding) bool {
	earlier := c.withConfirmed(e)
	before, after := c.permanentOf(earlier), c.permanentOf(c.set)
	isLost := func(p parts) bool { return e.lost&p == 0 && (f.now.mode != policy.Enforce || f.lost&p != 0) }
	takesCalls := func(x effect.Change) bool { return len(x.Lost) > 0 }
	takesLookups := func(x effect.LookupChange) bool { return !x.Gained }

	for _, x := range f.workloads {
		changes := effect.CompareLookups(before.LookupsIn(c.view, x), after.LookupsIn(c.view, x))
		if isLost(lookups) && slices.ContainsFunc(changes, takesLookups) {
			return true
		}
		if earlier.SameFor(c.set, x) {
			continue
		}

		u := c.universeWith(e.set) // earlier has only policies of these two sets
		for d, side := range sides {
			if isLost(side.isolated|side.pods|side.world) && slices.ContainsFunc(u.ChangesAt(u.Include(x), d, before, after), takesCalls) {
				return true
			}
		}
	}
	return false
}

// blocksCommonCall reports whether the set blocks a call of a pod that two other sets both allow.
func (c *comparison) blocksCommonCall(x *identity.Workload, d policy.Direction, a, b *policy.Set) bool {
	own := c.set.About(x, d)
	hasSameText := func(p, q *policy.Policy) bool { return p == q || p.Key() == q.Key() && p.Text == q.Text }
	if slices.EqualFunc(own, a.About(x, d), hasSameText) || slices.EqualFunc(own, b.About(x, d), hasSameText) {
		return false
	}

	u := c.universeWith(a)
	pod := u.Include(x)
	byA, byB, bySet := u.Access(a, pod, d), u.Access(b, pod, d), u.Access(c.set, pod, d)
	peers := u.Peers(pod, d, a, b, c.set)
	return slices.ContainsFunc(slices.Concat(peers, effect.Overlaps(peers)), func(peer *effect.Party) bool {
		return len(byA.Allowed(peer).And(byB.Allowed(peer)).Without(bySet.Allowed(peer))) > 0
	})
}

// withConfirmed returns the policies of an enforcement, with the versions of this set that a user has confirmed in a command.
func (c *comparison) withConfirmed(e enforcement) *policy.Set {
	key := confirmedKey{e.set, fmt.Sprint(e.commanded)}
	if c.confirmed[key] == nil {
		texts := maps.Clone(e.commanded)
		maps.DeleteFunc(texts, func(name api.PolicyName, text string) bool {
			return !policyhistory.SameVersion(text, textIn(c.set, name))
		})
		for name := range texts {
			texts[name] = textIn(c.set, name)
		}
		c.confirmed[key] = cmp.Or(setWith(e.set, texts), e.set)
	}
	return c.confirmed[key]
}

func (c *comparison) permanentOf(set *policy.Set) *policy.Set {
	if c.isBrief {
		return set
	}
	if c.permanent[set] == nil {
		c.permanent[set] = effect.Permanent(set)
	}
	return c.permanent[set]
}

func (c *comparison) universeWith(earlier *policy.Set) *effect.Universe {
	if c.universes[earlier] == nil {
		c.universes[earlier] = effect.NewUniverse(c.view, earlier, c.set)
	}
	return c.universes[earlier]
}

// textIn returns the text of a policy or a shadow, or "".
func textIn(set *policy.Set, name api.PolicyName) string {
	if p := cmp.Or(set.Find(policy.Key(name)), set.FindShadow(policy.Key(name))); p != nil {
		return p.Text
	}
	return ""
}

// setWith returns a set with other versions of some policies, or nil if they are invalid. It ignores the names of modes.
func setWith(set *policy.Set, texts map[api.PolicyName]string) *policy.Set {
	var keys []policy.Key
	var versions []policy.Policy
	for name, text := range texts {
		if name.Kind == "" || text == textIn(set, name) {
			continue
		}
		version := setOf(api.PolicyText{PolicyName: name}, text)
		if text != "" && version.Len()+len(version.Shadows()) == 0 {
			return nil
		}
		keys = append(keys, policy.Key(name))
		for _, p := range version.Policies() {
			versions = append(versions, *p)
		}
	}
	if len(keys) == 0 {
		return set
	}
	edited, _ := set.Without(keys...).With(versions...) // nil after an error
	return edited
}
