package relocate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// overriding returns the selectors for the subjects and peers of Deny and Pass rules, except those for all pods.
func overriding(set *policy.Set) (out []*metav1.LabelSelector) {
	for _, p := range set.Policies() {
		for _, r := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
			if r.Action == policy.ActionAllow {
				continue
			}
			out = append(out, &p.Spec.PodSelector)
			for _, peer := range r.Peers {
				out = append(out, peer.PodSelector)
			}
		}
	}
	anyKey := func(string) bool { return true }
	return slices.DeleteFunc(out, func(s *metav1.LabelSelector) bool { return !mentions(s, anyKey) })
}

// withOverlaps adds pods that have the labels of two parties, such as app=db and tier=data. Allow rules only add up, so
// it combines only the parties that an overriding rule names with the others.
func (c *checker) withOverlaps(parties []*effect.Party) []*effect.Party {
	seen := map[string]bool{}
	pods := slices.DeleteFunc(slices.Clone(parties), func(p *effect.Party) bool { return p.Kind != effect.Labelled })
	out := slices.Clip(parties)
	add := func(p, other *effect.Party) {
		w := *p.Workload
		w.Labels = maps.Clone(w.Labels)
		maps.Copy(w.Labels, other.Workload.Labels)
		w.Service.Name = cmp.Or(w.Labels[identity.ServiceLabel], w.Service.Name)
		if id := fmt.Sprint(w.Namespace, w.Labels); !seen[id] && len(w.Labels) > len(p.Workload.Labels) {
			seen[id] = true
			out = append(out, partyOf(&w))
		}
	}

	for _, a := range pods {
		matches := func(s *metav1.LabelSelector) bool { return effect.MatchesPod(s, a.Workload, true) }
		if !slices.ContainsFunc(c.overriding, matches) {
			continue
		}
		for _, b := range pods {
			if !labels.Conflicts(labels.Set(a.Workload.Labels), labels.Set(b.Workload.Labels)) && c.sameProject(a, b) {
				add(a, b)
				add(b, a)
			}
		}
	}
	return out
}

// sameProject reports whether the labels of two pods imply the same source or target project, or none.
func (c *checker) sameProject(a, b *effect.Party) bool {
	back := mapper{projects: c.projects.inverse()}
	return c.projectOf(a.Workload) == c.projectOf(b.Workload) && back.projectOf(a.Workload) == back.projectOf(b.Workload)
}
