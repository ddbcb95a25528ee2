package sequence

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var directions = []policy.Direction{policy.Egress, policy.Ingress}

// subject is a pod that changed objects affect.
type subject struct {
	*effect.Party
	planner  *planner
	objects  []*object
	carriers []*policy.Policy // the policies that give it a mode before the change
	ends     map[string]*end  // by the state of the objects
	peers    map[peersKey][]*effect.Party
}

type peersKey struct {
	direction policy.Direction
	state     string // see [subject.currentPeers]
}

// end is what a subject may do under one combination of versions.
type end struct {
	set     *policy.Set
	mode    policy.Mode
	access  map[policy.Direction]*effect.Access
	lookups policy.LookupRules
	known   map[question][]portset.Set // the results of allowed
}

type question struct {
	direction policy.Direction
	peer      *effect.Party
	open      bool // the mode denies nothing
}

// allowed returns the ports of a peer that pass, for each address family, if modes from a given one count as denying.
func (e *end) allowed(d policy.Direction, peer *effect.Party, denying policy.Mode) (out []portset.Set) {
	q := question{d, peer, e.mode < denying}
	if ports, known := e.known[q]; known {
		return ports
	}

	for _, rulings := range e.access[d].ByFamily(peer) {
		var ports portset.Set
		for _, r := range rulings {
			if r.Allow || q.open {
				ports = ports.Or(r.Ports)
			}
		}
		out = append(out, ports)
	}
	e.known[q] = out
	return out
}

func (e *end) mayLookUp(name string, denying policy.Mode) bool {
	return e.mode < denying || !e.lookups.Stops() || effect.MayLookUp(e.lookups, name)
}

func (s *subject) modeIn(m *state.Modes) policy.Mode {
	return m.ModeOf(identity.Peer{Kind: identity.Pod, Workload: s.Workload})
}

// isReal reports whether the subject is a known service. Without a view of the cluster, any stand-in may be one.
func (s *subject) isReal() bool { return s.IsService() || len(s.planner.universe.View.Workloads) == 0 }

// peersAt returns the parties that any combination of old and new versions can tell apart.
func (s *subject) peersAt(d policy.Direction) []*effect.Party {
	key := peersKey{direction: d}
	if s.peers[key] == nil {
		s.peers[key] = s.peersWith(d)
	}
	return s.peers[key]
}

// currentPeers is like peersAt, and also covers the current intermediate versions. If the selector of a policy changes,
// they can give the subject the rules of a version that selects only other pods.
func (s *subject) currentPeers(d policy.Direction) []*effect.Party {
	foreign := make([]byte, len(s.objects)) // the state of such objects
	for i, o := range s.objects {
		omits := func(v version) bool { return v.policy != nil && !slices.Contains(v.selects, s) }
		if o.at > after && slices.ContainsFunc(o.versions[:after+1], omits) && len(o.versions[o.at].policy.Rules(d)) > 0 {
			foreign[i] = byte(o.at)
		}
	}
	key := peersKey{d, string(foreign)}
	if key.state == s.allAt(before) {
		return s.peersAt(d)
	}
	if s.peers[key] == nil {
		s.peers[key] = s.peersWith(d, s.current().set)
	}
	return s.peers[key]
}

func (s *subject) peersWith(d policy.Direction, more ...*policy.Set) []*effect.Party {
	plan := s.planner.plan
	peers := s.planner.universe.Peers(s.Party, d, append([]*policy.Set{plan.Before.Set, plan.After.Set}, more...)...)
	return append(peers, effect.Overlaps(peers)...)
}

// allAt returns the state in which all objects have one version.
func (s *subject) allAt(version byte) string { return strings.Repeat(string(version), len(s.objects)) }

func (s *subject) first() *end   { return s.endAt(s.allAt(before)) }
func (s *subject) last() *end    { return s.endAt(s.allAt(after)) }
func (s *subject) current() *end { return s.endAt(stateOf(s.objects)) }

func (s *subject) endAt(key string) *end {
	if e := s.ends[key]; e != nil {
		return e
	}
	u, plan := s.planner.universe, s.planner.plan
	set, modes := plan.Before.Set, plan.ModesBefore
	if key == s.allAt(after) {
		set, modes = plan.After.Set, plan.Modes
	} else if key != s.allAt(before) {
		set, modes = s.compile(key)
	}

	e := &end{
		set:     set,
		mode:    s.modeIn(modes),
		access:  map[policy.Direction]*effect.Access{},
		lookups: set.LookupsIn(u.View, s.Workload),
		known:   map[question][]portset.Set{},
	}
	for _, d := range directions {
		e.access[d] = u.Access(set, s.Party, d)
	}
	s.ends[key] = e
	return e
}

// compile returns the policies and modes of a state. It has only the policies of the subject, so that its cost does not
// depend on the size of the cluster.
func (s *subject) compile(key string) (*policy.Set, *state.Modes) {
	plan := s.planner.plan
	modes := plan.ModesBefore
	byKey := map[policy.Key]*policy.Policy{}
	for _, p := range slices.Concat(plan.Before.Set.Applying(s.Workload), s.carriers) {
		byKey[p.Key()] = p
	}
	for i, o := range s.objects {
		byKey[policy.Key(o.name)] = o.versions[key[i]].policy
		if o.name.Kind == KindNamespace && key[i] == after {
			modes = plan.Modes
		}
	}

	var list []policy.Policy
	for queue := slices.Collect(maps.Values(byKey)); len(queue) > 0; queue = queue[1:] {
		if queue[0] == nil {
			continue
		}
		list = append(list, *queue[0])
		for _, name := range groupsOf(queue[0]) {
			group := policy.Key{Kind: policy.KindAddressGroup, Name: name}
			if _, listed := byKey[group]; !listed {
				byKey[group] = plan.Before.Set.Find(group)
				queue = append(queue, byKey[group])
			}
		}
	}

	set, _ := policy.NewSet(list...) // each of them has been compiled before, and their keys differ
	set = set.At(plan.At)
	return set, modes.UnderSet(set)
}
