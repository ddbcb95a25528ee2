package release

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// firstFreeAddr is the first of the addresses that are made up for workloads that do not run yet. The range is reserved
// for benchmarks (RFC 2544).
var firstFreeAddr = netip.MustParseAddr("198.18.0.1")

// state is the workloads and policies before or after a release.
type state struct {
	content   content
	all       *policy.Set
	set       *policy.Set // without the rules that expire
	view      *identity.View
	workloads map[identity.Service][]*identity.Workload
}

// content is the input of a state.
type content struct {
	policies   []policy.Policy
	workloads  []identity.Workload
	services   []identity.KubeService
	namespaces map[string]identity.Labels

	// These declare calls.
	pods             []corev1.Pod
	containers       []declared.Container
	externalNetworks []string // that Compose projects share with others
	settings         declared.Settings
	fronts           []*corev1.Service
	routes           []routes.Object
	roles            map[identity.Service]string // a bound role, by service account
	unknowns         unknowns
}

// deployed returns what a release adds to a world.
func (m *Manifests) deployed(w *World) (content, error) {
	policies, err := m.parsePolicies()
	c := m.content
	c.policies = policies
	c.workloads = slices.Clone(m.workloads)
	for i := range c.workloads {
		c.workloads[i].Addrs = nil // they were made up for the inventory
	}
	for _, p := range m.projects {
		p.addTo(&c, w.namespaceOf(p.Name))
	}
	c.namespaces = maps.Clone(m.Inventory.Namespaces)
	// Every namespace has the label with its name. The release changes only those to which it gives further labels.
	maps.DeleteFunc(c.namespaces, func(_ string, labels identity.Labels) bool { return len(labels) <= 1 })
	return c, err
}

func (w *World) current() content {
	c := w.content
	c.namespaces = map[string]identity.Labels{}
	for _, workload := range w.workloads {
		c.namespaces[workload.Namespace] = workload.NamespaceLabels
	}
	return c
}

// with returns the content in which the services and objects of a release replace those with the same name.
func (c content) with(release content) content {
	replaced := map[identity.Service]bool{}
	for _, w := range release.workloads {
		replaced[w.Service] = true
	}
	// A new workload inherits the addresses of one that it replaces, so that rules for addresses apply as they do now.
	addrs := map[identity.Service][]netip.Addr{}
	out := content{
		policies:   slices.Concat(c.policies, release.policies),
		services:   slices.Concat(c.services, release.services),
		pods:       slices.Clone(release.pods),
		namespaces: maps.Clone(c.namespaces),
		containers: slices.Clone(release.containers),
		settings:   merged(c.settings, release.settings),
		routes:     slices.Concat(c.routes, release.routes),
		roles:      merged(c.roles, release.roles),

		externalNetworks: release.externalNetworks,
	}

	for _, w := range c.workloads {
		if replaced[w.Service] {
			addrs[w.Service] = w.Addrs
		} else {
			out.workloads = append(out.workloads, w)
		}
	}
	for _, w := range release.workloads {
		w.Addrs = addrs[w.Service]
		delete(addrs, w.Service) // only one workload can have these addresses
		out.workloads = append(out.workloads, w)
	}
	for i := range c.pods {
		if !replaced[kube.Workload(&c.pods[i], nil).Service] {
			out.pods = append(out.pods, c.pods[i])
		}
	}
	for _, container := range c.containers {
		if !replaced[container.Service] {
			out.containers = append(out.containers, container)
		}
	}
	for name, labels := range release.namespaces {
		out.namespaces[name] = merged(c.namespaces[name], labels)
	}
	return out
}

func merged[M ~map[K]V, K comparable, V any](old, next M) M {
	out := M{}
	maps.Copy(out, old)
	maps.Copy(out, next)
	return out
}

// withPolicies returns the state with other policies. A later policy replaces an earlier one with its name.
func (s state) withPolicies(policies []policy.Policy) (*state, error) {
	policies = lastOfEach(policies, func(p policy.Policy) any { return [2]any{p.Key(), p.Shadow} })
	// A temporary permission must not hide a missing rule.
	policies = slices.DeleteFunc(policies, func(p policy.Policy) bool { return trial.ServiceOf(&p) != "" })
	set, err := policy.NewSet(policies...)
	if err != nil {
		return nil, err
	}
	s.all = set
	s.set = effect.Permanent(set)
	return &s, nil
}

func newState(c content) (*state, error) {
	s, err := state{content: c, workloads: map[identity.Service][]*identity.Workload{}}.withPolicies(c.policies)
	if err != nil {
		return nil, err
	}
	index := identity.NewIndex("")
	index.SetNamespaceLabels(c.namespaces)
	index.SetNodeInfo("any node", &identity.NodeInfo{Addrs: []netip.Addr{someNode}})
	services := append(slices.Clip(c.services), apiService)
	services = lastOfEach(services, func(s identity.KubeService) any { return nameOf(&s) })
	slices.SortFunc(services, func(a, b identity.KubeService) int { return resolve.CompareServices(nameOf(&a), nameOf(&b)) })
	index.SetServices(services)
	free := firstFreeAddr
	add := func(w identity.Workload) {
		if len(w.Addrs) == 0 {
			w.Addrs = []netip.Addr{free}
			free = free.Next()
		}
		w.Source = identity.SourceInventory
		index.Upsert(w)
	}
	for i, w := range c.workloads {
		w.ID = strconv.Itoa(i)
		add(w)
	}
	for _, w := range standIns(s.set, index.View()) {
		add(w)
	}
	if n := index.Refused(); n > 0 {
		return nil, fmt.Errorf("%d workloads, addresses or Services exceed the limits for one cluster", n)
	}
	s.view = index.View()
	for _, w := range s.view.Workloads {
		s.workloads[w.Service] = append(s.workloads[w.Service], w)
	}
	return s, nil
}

func nameOf(s *identity.KubeService) identity.Service {
	return identity.Service{Namespace: s.Namespace, Name: s.Name}
}

// lastOfEach keeps the last item of each key.
func lastOfEach[T any](list []T, key func(T) any) (out []T) {
	at := map[any]int{}
	for _, item := range list {
		if i, found := at[key(item)]; found {
			out[i] = item
			continue
		}
		at[key(item)] = len(out)
		out = append(out, item)
	}
	return out
}

// standIns makes up a workload for each policy that was written for one service but selects no known workload, such as the
// policy of a hook between its runs. Unless the selector names the service, the policy's name is used, because generated
// policies are named after their service.
func standIns(set *policy.Set, view *identity.View) (out []identity.Workload) {
	used := map[*policy.Policy]bool{}
	for _, w := range view.Workloads {
		for _, p := range slices.Concat(set.Selecting(w, policy.Ingress), set.Selecting(w, policy.Egress)) {
			used[p] = true
		}
	}
	for _, p := range set.Policies() {
		labels := identity.Labels(p.Spec.PodSelector.MatchLabels)
		if used[p] || p.Spec.NoIsolation || selectsAll(p) || len(labels) == 0 {
			continue
		}
		service := identity.Service{Namespace: p.Namespace, Name: cmp.Or(labels[identity.ServiceLabel], p.Name)}
		if labels[projectLabel] != "" && labels[serviceLabel] != "" {
			service = identity.ServiceOfPod(p.Namespace, p.Name, identity.Owner{}, labels, nil)
		}
		if view.Remembered(service) == nil {
			out = append(out, identity.Workload{
				ID:             offline.StandInPrefix + p.Key().String(),
				Namespace:      p.Namespace,
				Name:           service.Name,
				Service:        service,
				Labels:         labels,
				ServiceAccount: identity.AccountNamed(labels[identity.ServiceAccountLabel]),
			})
		}
	}
	return out
}

// own returns the policies that isolate a direction of a workload and were written for its service.
func (s *state) own(w *identity.Workload, d policy.Direction) []*policy.Policy {
	return slices.DeleteFunc(s.set.Selecting(w, d), selectsAll)
}

func (s *state) allows(c declared.Call) bool {
	return s.set.Evaluate(s.view, c.Connection()).Verdict == policy.Allow
}

// selectsAll reports whether a policy is for no particular service.
func selectsAll(p *policy.Policy) bool {
	_, all := exposure.SelectsAll(p)
	return all
}
