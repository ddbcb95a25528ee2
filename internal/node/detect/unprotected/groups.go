package unprotected

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// The pods of a service can differ in their policies, as a Deployment and its canary do, or the primary and the replicas of a
// database. The record then has a group for each set of pods that the policies treat alike, and a pod is compared with its
// group. A group stays for a while after its last pod, so the return of a weaker pod is no loss.

const argoTemplateLabel = "rollouts-pod-template-hash"

// grouping is the part of a record for a service whose pods differ. It is zero for any other.
type grouping struct {
	Groups   []group  `json:"groups,omitempty"`
	Selected []string `json:"selected,omitempty"` // the keys of the labels by which policies select the pods
	Roles    []string `json:"roles,omitempty"`    // those of them in which the pods of one template have differed
}

// group is the last known protection of the pods of one controller and template that have the same selected labels.
type group struct {
	Controller string          `json:"controller,omitempty"`
	Pod        string          `json:"pod,omitempty"`    // the name of one of the pods
	Labels     identity.Labels `json:"labels,omitempty"` // of that pod, with the derived ones
	Parts      parts           `json:"parts,omitempty"`
	Ended      time.Time       `json:"ended,omitzero"` // zero while one of the pods runs

	// Lapsed is set if an edit has taken a part while the group had no pod. The record has moved on since.
	Lapsed provenance `json:"lapsed,omitzero"`
}

// provenance has the fields of a record that show whether a command has declared a loss.
type provenance struct {
	Since    time.Time `json:"since"`
	Policies []string  `json:"policies,omitempty"`
	ModeFrom string    `json:"modeFrom,omitempty"`
}

func newGroup(x *identity.Workload, has parts) group {
	return group{Controller: controllerName(x), Pod: x.Name, Labels: x.NativeLabels(), Parts: has}
}

func controllerName(x *identity.Workload) string {
	return cmp.Or(naming.OwnerFromLabels(x.Name, x.Labels), x.Name)
}

// templateOf identifies the version of the template from which a pod was created.
func templateOf(l identity.Labels) string {
	return cmp.Or(l["pod-template-hash"], l[argoTemplateLabel], l["controller-revision-hash"])
}

// matches reports whether a pod has the values of the group for some labels.
func (g group) matches(x *identity.Workload, keys []string) bool {
	return !slices.ContainsFunc(keys, differsIn(labels.Set(g.Labels).Lookup, x.Label))
}

func (g group) contains(x *identity.Workload, selected []string) bool {
	return g.matches(x, selected) && templateOf(g.Labels) == templateOf(x.Labels) && g.Controller == controllerName(x)
}

// standIn returns a pod of the group. x is any pod of the service.
func (g group) standIn(x *identity.Workload) *identity.Workload {
	pod := *x
	pod.Name, pod.Labels = g.Pod, maps.Clone(g.Labels)
	pod.ServiceAccount = identity.AccountNamed(g.Labels[identity.ServiceAccountLabel])
	maps.DeleteFunc(pod.Labels, func(key, _ string) bool { return identity.IsDerivedLabel(key) })
	return &pod
}

func (g group) isAbsent() bool { return !g.Ended.IsZero() }

// endedWithin reports whether the group has no pod, and had one recently.
func (g group) endedWithin(d time.Duration, now time.Time) bool {
	return g.isAbsent() && now.Before(g.Ended.Add(d))
}

func (g grouping) equal(other grouping) bool {
	return slices.Equal(g.Selected, other.Selected) && slices.Equal(g.Roles, other.Roles) &&
		slices.EqualFunc(g.Groups, other.Groups, func(a, b group) bool {
			return a.Controller == b.Controller && a.Parts == b.Parts && a.Ended.Equal(b.Ended) && maps.Equal(a.Labels, b.Labels) &&
				a.Lapsed.Since.Equal(b.Lapsed.Since)
		})
}

// selectsAlike reports whether the recorded policies cannot tell two pods apart.
func (g grouping) selectsAlike(a, b *identity.Workload) bool {
	return !slices.ContainsFunc(g.Selected, differsIn(a.Label, b.Label))
}

// divide returns the sets of pods that the recorded policies select alike. An edit takes the same from all pods of a set.
func (g grouping) divide(workloads []*identity.Workload) (sets [][]*identity.Workload) {
	for _, x := range workloads {
		i := slices.IndexFunc(sets, func(set []*identity.Workload) bool { return g.selectsAlike(set[0], x) })
		if i < 0 {
			i, sets = len(sets), append(sets, nil)
		}
		sets[i] = append(sets[i], x)
	}
	return sets
}

// withStandIns returns some pods of the service, and one for each group that has none of them.
func (g grouping) withStandIns(workloads []*identity.Workload) []*identity.Workload {
	all := slices.Clip(workloads)
	for _, x := range g.Groups {
		if len(workloads) > 0 && !slices.ContainsFunc(workloads, func(pod *identity.Workload) bool { return x.contains(pod, g.Selected) }) {
			all = append(all, x.standIn(workloads[0]))
		}
	}
	return all
}

// groupsOf returns the groups that have the selected labels of a pod. It may replace the pod of another controller, as after a
// failover. In a service without roles, a pod of a new template does not, because the rollout has given it those labels.
func (g grouping) groupsOf(x *identity.Workload) []group {
	if len(g.Groups) == 0 {
		return nil
	}
	controller := controllerName(x)
	isOwn := func(other group) bool { return other.Controller == controller }
	isUnchanged := func(other group) bool { return isOwn(other) && templateOf(other.Labels) == templateOf(x.Labels) }
	isOfNewTemplate := len(g.Roles) == 0 && slices.ContainsFunc(g.Groups, isOwn) && !slices.ContainsFunc(g.Groups, isUnchanged)

	return slices.DeleteFunc(slices.Clone(g.Groups), func(other group) bool {
		return !other.matches(x, g.Selected) || isOfNewTemplate && other.isAbsent() && !isOwn(other)
	})
}

// expectedOf returns the parts that a pod must have: those of its groups, or else those of the weakest group that runs, or
// that has its controller.
func (r record) expectedOf(x *identity.Workload) parts {
	groups := r.groupsOf(x)
	if len(groups) == 0 {
		groups = slices.DeleteFunc(slices.Clone(r.Groups), func(g group) bool { return g.isAbsent() && g.Controller != controllerName(x) })
	}
	expected := r.Parts
	for _, g := range groups {
		expected &= g.Parts
	}
	return expected
}

// asOf returns the record of the time when a pod last had its parts. isEarlier reports whether it lost them in its absence.
func (r record) asOf(x *identity.Workload) (_ record, isEarlier bool) {
	for _, g := range r.groupsOf(x) {
		if !g.Lapsed.Since.IsZero() {
			r.Since, r.Policies, r.ModeFrom = g.Lapsed.Since, g.Lapsed.Policies, g.Lapsed.ModeFrom
			return r, true
		}
	}
	return r, false
}

func (r record) withGroups(g grouping) record {
	r.Parts, r.grouping = 0, g
	for _, x := range g.Groups {
		r.Parts |= x.Parts
	}
	return r
}

// withoutParts returns the record in which some parts are no longer expected of any pod.
func (r record) withoutParts(taken parts) record {
	r.Parts, r.Groups = r.Parts&^taken, slices.Clone(r.Groups)
	for i := range r.Groups {
		r.Groups[i].Parts &^= taken
	}
	return r
}

// without returns the record in which some parts are no longer expected of a pod, or of the pods that policies select alike.
func (r record) without(x *identity.Workload, taken parts) record {
	if len(r.Groups) == 0 {
		return r.withoutParts(taken)
	}
	next := r.grouping
	next.Groups = slices.Clone(r.Groups)
	if !slices.ContainsFunc(r.Groups, func(g group) bool { return g.contains(x, r.Selected) }) {
		next.Groups = append(next.Groups, newGroup(x, r.expectedOf(x)))
	}
	for i, g := range next.Groups {
		if g.matches(x, r.Selected) {
			next.Groups[i].Parts &^= taken
		}
	}
	return r.withGroups(next)
}
