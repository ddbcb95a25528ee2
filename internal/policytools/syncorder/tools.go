// Package syncorder describes the order in which Argo CD, Flux and Helm write the policies of one commit, and finds the
// gaps that it leaves. Nodes enforce each state in between. It does no I/O.
//
// Source: pkg/sync/sync_context.go and sync_tasks.go of Argo CD's gitops-engine, ssa/sort.go of fluxcd/pkg, and
// kind_sorter.go of Helm.
package syncorder

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The annotations with which Argo CD orders an object. Flux and Helm have none for that.
const (
	Wave    = "argocd.argoproj.io/sync-wave"
	Options = "argocd.argoproj.io/sync-options"
)

// The values that a generated policy has. It is then applied before ordinary objects, and deleted after them.
const (
	EarlyWave = "-1"
	PruneLast = "PruneLast=true"
)

// Generated returns the annotations of a generated policy.
func Generated() map[string]string { return map[string]string{Wave: EarlyWave, Options: PruneLast} }

// IsGenerated reports whether some annotations have the order of a generated policy.
func IsGenerated(annotations map[string]string) bool {
	return annotations[Wave] == EarlyWave && annotations[Options] == PruneLast
}

// A write creates, changes or deletes a policy. One of the versions may be nil.
type write struct{ old, next *policy.Policy }

func (w *write) policy() *policy.Policy { return cmp.Or(w.next, w.old) }
func (w *write) creates() bool          { return w.old == nil }
func (w *write) deletes() bool          { return w.next == nil }

func (w *write) wave() int {
	annotations := w.policy().Annotations
	wave, err := strconv.Atoi(annotations[Wave])
	if err != nil {
		wave, _ = strconv.Atoi(annotations["helm.sh/hook-weight"]) // anything else counts as 0
	}
	return wave
}

// has reports whether the policy has a sync option. For a deletion, Argo CD reads it from the cluster.
func (w *write) has(option string) bool {
	return slices.ContainsFunc(strings.Split(w.policy().Annotations[Options], ","), func(o string) bool { return strings.TrimSpace(o) == option })
}

// A place is the time of a write. Writes with the same place happen in any order.
type place struct {
	wave, step int
	name       string
}

func (p place) compare(other place) int {
	return cmp.Or(cmp.Compare(p.wave, other.wave), cmp.Compare(p.step, other.step), cmp.Compare(p.name, other.name))
}

// A tool gives each write of a commit its place.
type tool struct {
	name  string
	place func(*write) place
}

// toolsFor returns the tools for all writes of a commit.
func toolsFor(writes []*write) []tool {
	return []tool{{"Argo CD", argoPlaces(writes)}, {"Flux", fluxPlace}, {"Helm", helmPlace}}
}

// argoPlaces returns the order of Argo CD. In each wave, it deletes first, and then applies the kinds in Helm's order.
// Deletions exchange their waves, so that the object of the last wave goes first.
func argoPlaces(writes []*write) func(*write) place {
	pruned := map[int]bool{}
	for _, w := range writes {
		if w.deletes() {
			pruned[w.wave()] = true
		}
	}
	waves := slices.Sorted(maps.Keys(pruned))

	return func(w *write) place {
		switch {
		case !w.deletes():
			return place{wave: w.wave(), step: helmPlace(w).step}
		case w.has(PruneLast) || w.has("Prune=false"):
			return place{wave: math.MaxInt}
		}
		return place{wave: waves[len(waves)-1-slices.Index(waves, w.wave())], step: -1}
	}
}

// fluxPlace is the order of Flux, which applies by API group, kind, namespace and name, and then deletes.
func fluxPlace(w *write) place {
	p := w.policy()
	out := place{step: 2, name: p.Kind + " " + p.Namespace + " " + p.Name}
	switch {
	case w.deletes():
		return place{step: 3}
	case p.Native() || p.Kind == policy.KindAddressGroup:
		out.step = 0
	case p.Kind == policy.KindNetworkPolicy:
		out.step = 1
	}
	return out
}

// helmPlace is the order of Helm, which applies NetworkPolicies first and custom kinds last, and then deletes.
func helmPlace(w *write) place {
	switch {
	case w.deletes():
		return place{step: 2}
	case w.next.Kind == policy.KindNetworkPolicy:
		return place{}
	}
	return place{step: 1}
}

// orders returns the writes in two possible orders. Of two writes with the same place, each comes first in one of them.
func (t tool) orders(writes []*write) [2][]*write {
	out := [2][]*write{slices.Clone(writes), slices.Clone(writes)}
	slices.Reverse(out[1])
	for _, order := range out {
		slices.SortStableFunc(order, func(a, b *write) int { return t.place(a).compare(t.place(b)) })
	}
	return out
}
