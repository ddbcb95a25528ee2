package state

import (
	"maps"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// carrier is an active policy that raises the mode of the workloads that it selects.
type carrier struct {
	key        policy.Key
	mode       policy.Mode
	pods       metav1.LabelSelector
	namespaces *metav1.LabelSelector
	selects    func(*identity.Workload) bool
}

// carriers indexes each carrier by a label that it requires, because a mode is looked up for every flow record.
type carriers struct {
	all     []*carrier // sorted by key
	byLabel map[requiredLabel][]*carrier
	keys    map[string][]string // by namespace, the label keys in the pod selectors
}

// requiredLabel has no namespace for a cluster-wide policy, and no key for a selector without matchLabels.
type requiredLabel struct{ namespace, key, value string }

// newCarriers returns nil if no policy of the set carries a mode.
func newCarriers(set *policy.Set) *carriers {
	cs := &carriers{byLabel: map[requiredLabel][]*carrier{}, keys: map[string][]string{}}
	for _, p := range set.Policies() {
		if mode := p.WorkloadMode(); mode != policy.Learn {
			cs.add(&carrier{p.Key(), mode, p.Spec.PodSelector, p.Spec.NamespaceSelector, set.Selector(p.Key())})
		}
	}
	if len(cs.all) == 0 {
		return nil
	}
	return cs
}

func (cs *carriers) add(c *carrier) {
	namespace := c.key.Namespace
	keys := slices.Sorted(maps.Keys(c.pods.MatchLabels))

	// The rarest label keeps the lists short if many selectors share one, such as that of a project.
	rarest := requiredLabel{namespace: namespace}
	for i, key := range keys {
		label := requiredLabel{namespace, key, c.pods.MatchLabels[key]}
		if i == 0 || len(cs.byLabel[label]) < len(cs.byLabel[rarest]) {
			rarest = label
		}
	}
	cs.byLabel[rarest] = append(cs.byLabel[rarest], c)
	cs.all = append(cs.all, c)

	for _, e := range c.pods.MatchExpressions {
		keys = append(keys, e.Key)
	}
	for _, key := range keys {
		if !slices.Contains(cs.keys[namespace], key) {
			cs.keys[namespace] = append(cs.keys[namespace], key)
		}
	}
}

// strictest returns the carrier with the strictest mode that selects any of the workloads, or nil.
func (cs *carriers) strictest(workloads ...*identity.Workload) (best *carrier) {
	for _, w := range workloads {
		cs.eachCandidate(w, func(c *carrier) {
			if (best == nil || c.mode > best.mode) && c.selects(w) {
				best = c
			}
		})
	}
	return best
}

// eachCandidate visits the carriers that may select a workload.
func (cs *carriers) eachCandidate(w *identity.Workload, visit func(*carrier)) {
	consider := func(label requiredLabel) {
		for _, c := range cs.byLabel[label] {
			visit(c)
		}
	}
	for _, namespace := range [...]string{w.Namespace, ""} {
		for _, key := range cs.keys[namespace] {
			consider(requiredLabel{namespace, key, w.Labels[key]})
			if derived, _ := w.Label(key); derived != w.Labels[key] {
				consider(requiredLabel{namespace, key, derived})
			}
		}
		for key, value := range w.OtherLabels() {
			consider(requiredLabel{namespace, key, value})
		}
		consider(requiredLabel{namespace: namespace})
	}
}

// ofService returns the strictest carrier of a service's workloads, or nil. The service need not run or be known.
func (cs *carriers) ofService(view *identity.View, s identity.Service) *carrier {
	selectsBy := func(key string) bool {
		return slices.Contains(cs.keys[s.Namespace], key) || slices.Contains(cs.keys[""], key)
	}
	if r := view.Remembered(s); r != nil && slices.ContainsFunc(r.Varying, selectsBy) {
		// Only in this case can the workloads differ from the stand-in, which has the labels that they share.
		other := func(w *identity.Workload) bool { return w.Service != s }
		if running := slices.DeleteFunc(slices.Clone(view.In(s.Namespace)), other); len(running) > 0 {
			return cs.strictest(running...)
		}
	}
	if w := view.StandIn(s); w != nil {
		return cs.strictest(w)
	}

	future := &identity.Workload{Namespace: s.Namespace, Service: s}
	if others := view.In(s.Namespace); len(others) > 0 {
		future.NamespaceLabels = others[0].NamespaceLabels
	}
	return cs.strictest(future)
}

// mayEnforce reports whether a carrier can put a workload of a namespace in mode enforce.
func (cs *carriers) mayEnforce(namespace string) bool {
	return cs != nil && slices.ContainsFunc(cs.all, func(c *carrier) bool {
		return c.mode == policy.Enforce && (c.key.Namespace == "" || c.key.Namespace == namespace)
	})
}

// equal reports whether both give every workload the same mode by the same policy.
func (cs *carriers) equal(other *carriers) bool {
	if cs == other || cs == nil || other == nil {
		return cs == other
	}
	return slices.EqualFunc(cs.all, other.all, func(a, b *carrier) bool {
		return a.key == b.key && a.mode == b.mode && reflect.DeepEqual(a.pods, b.pods) && reflect.DeepEqual(a.namespaces, b.namespaces)
	})
}
