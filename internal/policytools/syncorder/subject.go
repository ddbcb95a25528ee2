package syncorder

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A fault is how a state differs from both ends of a commit.
type fault uint8

const (
	opens fault = 1 << iota
	cuts
)

// A subject is a pod with the policies that decide its calls. Each is evaluated alone, so the cost of a state does not
// depend on the number of other policies.
type subject struct {
	universe *effect.Universe
	pod      *effect.Party
	writes   []*write
	steady   []*policy.Policy

	before, after *policy.Set
	faults        map[string]fault // by the writes that are done, with one byte for each
}

// subjectsOf returns the pods for which the order of some writes can matter.
func subjectsOf(u *effect.Universe, writes []*write, steady []*policy.Policy) (out []*subject) {
	byPod := map[*effect.Party]*subject{}
	of := func(pod *effect.Party) *subject {
		if byPod[pod] == nil {
			byPod[pod] = &subject{universe: u, pod: pod, faults: map[string]fault{}}
			out = append(out, byPod[pod])
		}
		return byPod[pod]
	}

	// An AddressGroup concerns the pods of the policies that name it.
	selected := map[*policy.Policy][]*effect.Party{}
	byGroup := map[string][]*effect.Party{}
	all := slices.Clone(steady)
	for _, w := range writes {
		all = append(all, w.old, w.next)
	}
	for _, p := range slices.DeleteFunc(all, func(p *policy.Policy) bool { return p == nil }) {
		selected[p] = u.Selected(p)
		for _, rule := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
			for _, peer := range rule.Peers {
				if peer.AddressGroup != "" {
					byGroup[peer.AddressGroup] = append(byGroup[peer.AddressGroup], selected[p]...)
				}
			}
		}
	}
	podsOf := func(p *policy.Policy) []*effect.Party {
		if p != nil && p.Kind == policy.KindAddressGroup {
			return byGroup[p.Name]
		}
		return selected[p]
	}

	for _, w := range writes {
		for _, pod := range slices.Concat(podsOf(w.old), podsOf(w.next)) {
			of(pod).writes = slices.Compact(append(of(pod).writes, w))
		}
	}
	for _, p := range steady {
		for _, pod := range podsOf(p) {
			of(pod).steady = slices.Compact(append(of(pod).steady, p))
		}
	}
	return slices.DeleteFunc(out, func(s *subject) bool { return !mayLeaveGap(s.writes) })
}

// gaps replays the writes in the orders of a tool. A new policy that only precedes others of its own wave is left out:
// no setting orders those, and every first commit has some.
func (s *subject) gaps(t tool) (out []finding) {
	for _, order := range t.orders(s.writes) {
		done := make([]byte, len(s.writes))
		var open finding
		for _, w := range order {
			done[slices.Index(s.writes, w)] = 1
			current := s.faultAfter(done)
			open.fault |= current

			switch {
			case current != 0 && open.from == nil:
				open.from = w
			case current == 0 && open.from != nil:
				open.until = w
				if !open.from.creates() || !w.deletes() && t.place(open.from).wave != t.place(w).wave {
					out = append(out, open)
				}
				open = finding{}
			}
		}
	}
	return out
}

// set returns the policies after some writes.
func (s *subject) set(isDone func(i int) bool) *policy.Set {
	var list []policy.Policy
	for _, p := range s.steady {
		list = append(list, *p)
	}
	for i, w := range s.writes {
		p := w.old
		if isDone(i) {
			p = w.next
		}
		if p != nil {
			list = append(list, *p)
		}
	}
	set, _ := policy.NewSet(list...) // they come from valid sets, and their keys differ
	return effect.Permanent(set)
}

func (s *subject) faultAfter(done []byte) fault {
	if known, found := s.faults[string(done)]; found || !slices.Contains(done, 0) {
		return known
	}
	if s.before == nil {
		s.before, s.after = s.set(func(int) bool { return false }), s.set(func(int) bool { return true })
	}
	between := s.set(func(i int) bool { return done[i] == 1 })
	s.faults[string(done)] = s.faultOfCalls(between) | s.faultOfLookups(between) | s.faultOfMode(between)
	return s.faults[string(done)]
}

func (s *subject) faultOfCalls(between *policy.Set) (out fault) {
	u := s.universe
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		before, now, after := u.Access(s.before, s.pod, d), u.Access(between, s.pod, d), u.Access(s.after, s.pod, d)
		for _, peer := range u.Peers(s.pod, d, s.before, s.after) {
			was, is, will := before.Allowed(peer), now.Allowed(peer), after.Allowed(peer)
			if len(is.Without(was.Or(will))) > 0 {
				out |= opens
			}
			if len(was.And(will).Without(is)) > 0 {
				out |= cuts
			}
		}
	}
	return out
}

// faultOfLookups compares only lists that the commit leaves the same.
func (s *subject) faultOfLookups(between *policy.Set) (out fault) {
	if len(s.universe.LookupChanges(s.pod, s.before, s.after)) > 0 {
		return 0
	}
	for _, c := range s.universe.LookupChanges(s.pod, s.before, between) {
		if c.Gained {
			out |= opens
		} else {
			out |= cuts
		}
	}
	return out
}

func (s *subject) faultOfMode(between *policy.Set) fault {
	enforces := func(set *policy.Set) bool {
		return slices.ContainsFunc(set.Policies(), func(p *policy.Policy) bool {
			return p.WorkloadMode() == policy.Enforce && set.Selector(p.Key())(s.pod.Workload)
		})
	}
	if enforces(s.before) && enforces(s.after) && !enforces(between) {
		return opens
	}
	return 0
}
