package desired

import (
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/nearest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// KnownService parses a service name and checks it against known services and the given policies. The error suggests
// a similar name.
func (st *State) KnownService(name string, held map[store.PolicyRef]Policy) (identity.Service, error) {
	s, err := identity.ParseService(name)
	if err != nil {
		return s, api.Errorf(api.BadRequest, "%v", err)
	}
	all := st.Services()
	isApplication := func(r *identity.Remembered) bool { return r.Application() == s }
	if all[s] || slices.ContainsFunc(st.index.Services(), isApplication) || selectsByName(held, s, st.index.Services()) {
		return s, nil
	}
	return s, notKnown(name, slices.Collect(maps.Keys(all)))
}

// notKnown returns an error that suggests a similar service.
func notKnown(name string, all []identity.Service) error {
	names := make([]string, 0, len(all))
	for _, s := range all {
		names = append(names, s.String())
	}
	return api.Errorf(api.NotFound, "service %s: not known; %s", name, nearest.Hint(name, names, "bulkhead mode lists those that are"))
}

// KnownNamespace refuses a namespace in which there is no service; "" is all of them.
func (st *State) KnownNamespace(name string) error {
	var names []string
	for s := range st.Services() {
		if name == "" || s.Namespace == name {
			return nil
		}
		names = append(names, s.Namespace)
	}
	if name == "" {
		return nil
	}
	return api.Errorf(api.NotFound, "namespace %s: no service is in it; %s", name, nearest.Hint(name, names, "bulkhead mode lists those that are known"))
}

// KnownEnd rejects an unknown service name in a query. Other ends of flows have no namespace.
func (st *State) KnownEnd(name string) error {
	if !strings.Contains(name, "/") || len(resolve.SortedVIPs(st.index.View(), name)) > 0 {
		return nil
	}
	_, err := st.KnownService(name, st.Snapshot().Policies.ByRef)
	return err
}

// Services returns the services that run, have run, are in the inventory or the graph, or have their own mode.
func (st *State) Services() map[identity.Service]bool {
	out := map[identity.Service]bool{}
	for _, w := range st.index.View().Workloads {
		out[w.Service] = true
	}
	for _, r := range st.index.Services() {
		out[r.Service()] = true
	}
	for s := range st.Snapshot().Modes.Own {
		if !IsMembership(s) {
			out[s] = true
		}
	}
	for _, e := range st.hooks.Edges() {
		for _, end := range []flow.End{e.Client, e.Server} {
			if end.Kind == identity.Pod {
				out[end.Service] = true
			}
		}
	}
	return out
}

// selectsByName reports whether a policy selects pods labeled with the name of a future service, and no known
// service.
func selectsByName(held map[store.PolicyRef]Policy, s identity.Service, known []*identity.Remembered) bool {
	for policyRef, p := range held {
		values := slices.Collect(maps.Values(p.Spec.PodSelector.MatchLabels))
		for _, x := range p.Spec.PodSelector.MatchExpressions {
			values = append(values, x.Values...)
		}
		if policyRef.Namespace != s.Namespace || !slices.Contains(values, s.Name) {
			continue
		}
		selects, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
		if err == nil && !slices.ContainsFunc(known, func(r *identity.Remembered) bool {
			return r.Namespace == s.Namespace && selects.Matches(labels.Set(r.Labels))
		}) {
			return true
		}
	}
	return false
}
