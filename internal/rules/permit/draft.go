package permit

import (
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// draft is the policies with the edits so far. It is immutable, so that an attempt is discarded by dropping it.
//
// A [policy.Set] visits all of its policies for each edit and query. A draft therefore keeps its edits apart, and an
// intent is checked in a small set that has only the policies of the pods that it concerns.
type draft struct {
	origin   *origin
	edits    []*version // in the order of their first edit
	result   func() *policy.Set
	notes    []string
	pending  []string          // see [Writer.Pending]
	commands []command.Command // that the notes suggest
}

// version is an edited policy.
type version struct {
	key    policy.Key
	policy *policy.Policy // nil if it is deleted
}

// origin has the policies before all edits, and an index that their drafts share.
type origin struct {
	all     *policy.Set
	common  *policy.Set      // the cluster-wide objects and the shadows, with the policies that have the key of a shadow
	tried   []*policy.Policy // the versions of all drafts
	byParty map[*effect.Party]*partyIndex
}

// partyIndex has the policies that select a pod.
type partyIndex struct {
	keys    []policy.Key // in any version, even a discarded one
	visited int          // the number of tried versions that keys covers
}

func newDraft(all *policy.Set) draft {
	var local []policy.Key
	for _, p := range all.Policies() {
		if p.Namespace != "" && all.FindShadow(p.Key()) == nil {
			local = append(local, p.Key())
		}
	}
	o := &origin{all: all, common: all.Without(local...), byParty: map[*effect.Party]*partyIndex{}}
	return draft{origin: o, result: func() *policy.Set { return all }}
}

// about returns the keys of the policies that may select a pod in some draft.
func (o *origin) about(pod *effect.Party) []policy.Key {
	index := o.byParty[pod]
	if index == nil {
		index = &partyIndex{}
		o.byParty[pod] = index
		for _, p := range o.all.Applying(pod.Workload) {
			index.keys = append(index.keys, p.Key())
		}
	}

	for _, p := range o.tried[index.visited:] {
		if effect.MaySelect(p, pod) && !slices.Contains(index.keys, p.Key()) {
			index.keys = append(index.keys, p.Key())
		}
	}
	index.visited = len(o.tried)
	return index.keys
}

// with returns the draft with a new version of a policy. It fails if the policy's kind cannot express that version.
func (d draft) with(p policy.Policy) (draft, error) {
	if policytext.IsSeparate(&p) && policytext.Pointless(&p) {
		return d.withVersion(&version{key: p.Key()}), nil
	}
	return d.withPolicy(p)
}

// withPolicy is like with, but never deletes the policy.
func (d draft) withPolicy(p policy.Policy) (draft, error) {
	if _, err := policy.Marshal(p); err != nil {
		return d, err
	}
	alone, err := policy.NewSet(p)
	if err != nil {
		return d, err
	}
	d.origin.tried = append(d.origin.tried, &p)
	return d.withVersion(&version{p.Key(), alone.Find(p.Key())}), nil
}

func (d draft) withVersion(v *version) draft {
	all, edits := d.origin.all, slices.Clone(d.edits)
	if i := d.indexOf(v.key); i >= 0 {
		edits[i] = v
	} else {
		edits = append(edits, v)
	}
	d.edits = edits
	d.result = sync.OnceValue(func() *policy.Set { return overlay(all, edits) })
	return d
}

func (d draft) indexOf(key policy.Key) int {
	return slices.IndexFunc(d.edits, func(v *version) bool { return v.key.Name == key.Name && v.key == key })
}

// find returns the current version of an active policy, or nil.
func (d draft) find(key policy.Key) *policy.Policy {
	if i := d.indexOf(key); i >= 0 {
		return d.edits[i].policy
	}
	return d.origin.all.Find(key)
}

// setFor returns a set that gives some pods the same verdicts as the whole draft.
func (d draft) setFor(pods []*effect.Party) *policy.Set {
	var list []*version
	seen := map[policy.Key]bool{}
	for _, pod := range pods {
		for _, key := range d.origin.about(pod) {
			// A key that only another draft has is left alone, because deleting it would delete its shadow too.
			if p := d.find(key); !seen[key] && p != d.origin.common.Find(key) {
				list = append(list, &version{key, p})
			}
			seen[key] = true
		}
	}
	return overlay(d.origin.common, list)
}

// overlay returns a set with versions that have distinct keys.
func overlay(set *policy.Set, versions []*version) *policy.Set {
	var present []policy.Policy
	var deleted []policy.Key
	for _, v := range versions {
		if v.policy == nil {
			deleted = append(deleted, v.key)
		} else {
			present = append(present, *v.policy)
		}
	}
	if len(deleted) > 0 {
		set = set.Without(deleted...)
	}
	set, _ = set.With(present...) // each comes from a set, so it is valid
	return set
}
