package sequence

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The first two versions of an object. Intermediate ones follow.
const (
	before = iota
	after
)

// object is an active policy or a Namespace that the plan changes.
type object struct {
	name       api.PolicyName
	versions   []version
	at         int  // the current version, during a search or a replay
	expanded   bool // versions includes the intermediate ones
	relaxes    bool // of a Namespace: it raises the mode of no subject
	conditions []*condition
}

type version struct {
	policy  *policy.Policy // nil if it does not exist, and for a Namespace
	selects []*subject
	interim *api.Interim
}

// compareObjects gives the order in which writes are tried: lower modes, creations, updates, deletions, and higher modes.
func compareObjects(a, b *object) int {
	rank := func(o *object) int {
		switch {
		case o.name.Kind == KindNamespace && o.relaxes:
			return 0
		case o.name.Kind == KindNamespace:
			return 4
		case o.versions[before].policy == nil:
			return 1
		case o.versions[after].policy == nil:
			return 3
		}
		return 2
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.name.Kind, b.name.Kind))
}

func versionOf(p *state.Policy) version {
	if p == nil {
		return version{}
	}
	return version{policy: &p.Policy}
}

// newPlanner finds the objects of a plan, and for each pod those that affect it.
func newPlanner(plan *change.Plan, view *identity.View) *planner {
	p := &planner{plan: plan}
	for _, x := range plan.Diff {
		if !x.Shadow {
			p.objects = append(p.objects, &object{name: api.PolicyName(x.Key), versions: []version{versionOf(x.Before), versionOf(x.After)}})
		}
	}
	if len(p.objects) > 0 { // a change of modes alone may be urgent, and needs no order
		p.universe = effect.NewUniverse(view, plan.Before.Set, plan.After.Set)
		p.addSubjects()
	}

	for _, name := range plan.Relabeled {
		o := &object{name: api.PolicyName{Kind: KindNamespace, Name: name}, versions: make([]version, 2), relaxes: true}
		p.objects = append(p.objects, o)
		for _, s := range p.subjects {
			if s.Workload.Namespace == name {
				s.objects = append(s.objects, o)
				o.relaxes = o.relaxes && s.modeIn(plan.Modes) <= s.modeIn(plan.ModesBefore)
			}
		}
	}
	slices.SortStableFunc(p.objects, compareObjects)
	return p
}

func (p *planner) addSubjects() {
	subjects := map[*effect.Party]*subject{}
	affect := func(o *object, by *policy.Policy) (selected []*subject) {
		for _, party := range p.universe.Selected(by) {
			s := subjects[party]
			if s == nil {
				s = &subject{Party: party, planner: p, ends: map[string]*end{}, peers: map[peersKey][]*effect.Party{}}
				subjects[party] = s
				p.subjects = append(p.subjects, s)
			}
			if !slices.Contains(s.objects, o) {
				s.objects = append(s.objects, o)
			}
			selected = append(selected, s)
		}
		return selected
	}

	groups := map[string]*object{}
	for _, o := range p.objects {
		for i, v := range o.versions {
			if v.policy != nil {
				o.versions[i].selects = affect(o, v.policy)
			}
		}
		if o.name.Kind == policy.KindAddressGroup {
			groups[o.name.Name] = o
		}
	}

	// An AddressGroup affects the pods of the policies that use it.
	for _, user := range slices.Concat(p.plan.Before.Set.Policies(), p.plan.After.Set.Policies()) {
		for _, name := range groupsOf(user) {
			if groups[name] != nil {
				affect(groups[name], user)
			}
		}
	}

	for _, carrier := range p.plan.Before.Set.Policies() {
		if carrier.WorkloadMode() == policy.Learn {
			continue
		}
		for _, party := range p.universe.Selected(carrier) {
			if s := subjects[party]; s != nil {
				s.carriers = append(s.carriers, carrier)
			}
		}
	}
}

// groupsOf returns the names of the AddressGroups that a policy uses.
func groupsOf(p *policy.Policy) (names []string) {
	for _, r := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
		for _, peer := range r.Peers {
			if peer.AddressGroup != "" {
				names = append(names, peer.AddressGroup)
			}
		}
	}
	return names
}

// stateOf identifies the current versions of some objects.
func stateOf(objects []*object) string {
	key := make([]byte, len(objects))
	for i, o := range objects {
		key[i] = byte(o.at)
	}
	return string(key)
}
