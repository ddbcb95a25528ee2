package declared

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// apiServer is the client of webhooks and aggregated APIs.
var apiServer = flow.End{Kind: identity.Network, Name: identity.APIServerName}

// AddAPIServer adds to unseen the API server's calls that have no edge of their own. There are two kinds:
//
//   - Calls to the Services in hooks, which webhook configurations, APIServices and CustomResourceDefinitions name. The
//     Client field of hooks is ignored.
//   - Calls to a pod on the API server's node. They are recorded as coming from the pod's own node, which needs no rule.
//     A rule becomes necessary when the pod moves to another node. A port that the pod declares for probes does not count.
func AddAPIServer(unseen []Dependency, edges []flow.Edge, v *identity.View, hooks []Reference) []Dependency {
	out := slices.Clone(unseen)
	fromOwnNode := calledOnControlPlane(edges, v)
	if len(hooks)+len(fromOwnNode) == 0 {
		return out
	}
	used, decided := usage(edges)
	add := func(k flow.Key, reason string) {
		if !used[k] && !decided[k] && !slices.ContainsFunc(out, func(d Dependency) bool { return d.Key == k }) {
			out = append(out, Dependency{k, reason})
		}
	}
	for i := range v.Services {
		s := &v.Services[i]
		name := identity.Service{Namespace: s.Namespace, Name: s.Name}
		for _, p := range s.Ports {
			isHook := slices.ContainsFunc(hooks, func(r Reference) bool { return r.Service == name && r.Port == p.Port })
			if !isHook && len(fromOwnNode) == 0 {
				continue
			}
			selected := v.Behind(s.Namespace, s.Name)
			if isHook {
				selected = hookPods(v, s)
			}
			for _, k := range targetsAmong(selected, v, s, p, apiServer) {
				port := serverPort(k)
				if isHook {
					out = slices.DeleteFunc(out, func(d Dependency) bool { return d.Key == port }) // its client is known after all
					add(k, fmt.Sprintf("the Service %s is registered as a webhook or an API", name))
				} else if fromOwnNode[port] && !used[port] {
					add(k, "its only client was the node that runs the API server, and only that node's own pods admit it without a rule")
				}
			}
		}
	}
	return out
}

// hookPods returns the pods that the Service of a webhook selects, including those that have not started. If none runs, it adds
// the last ones. A policy that is written while a webhook moves to another node must admit the API server too.
func hookPods(v *identity.View, s *identity.KubeService) (out []*identity.Workload) {
	serves := func(w *identity.Workload) bool { return s.Selects(w) && naming.JobName(w.Labels) == "" }
	for _, w := range v.In(s.Namespace) {
		if serves(w) {
			out = append(out, w)
		}
	}
	running := v.Behind(s.Namespace, s.Name)
	if out = append(out, running...); slices.ContainsFunc(running, serves) {
		return out
	}

	recent := lastServices(v, s)
	for service := range recent {
		if w := v.StandIn(service); w != nil { // nil if it has just been forgotten
			out = append(out, w)
		}
	}

	// A stand-in lacks the names of the ports, and the labels that vary.
	for e := range v.EmptyPorts() {
		if e.Service.Namespace != s.Namespace || e.Service.Name != s.Name {
			continue
		}
		for i, b := range e.Former {
			if (i == 0 || recent[b.Workload.Service]) && serves(b.Workload) {
				out = append(out, b.Workload)
			}
		}
	}
	return out
}

// sameEnd is above the precision of [identity.Remembered.Last].
const sameEnd = 2 * time.Hour

// lastServices returns the services that were the last to run behind a Service. A job of the same chart may have its labels, so
// jobs count only if there is nothing else.
func lastServices(v *identity.View, s *identity.KubeService) map[identity.Service]bool {
	var last time.Time
	var selected []*identity.Remembered
	for _, r := range v.AllRemembered() {
		if r.Namespace == s.Namespace && s.Selects(&identity.Workload{Namespace: r.Namespace, Labels: r.Labels}) {
			if selected = append(selected, r); !r.Runs {
				last = ordered.Later(last, r.Last)
			}
		}
	}

	recent := map[identity.Service]bool{}
	for _, r := range selected {
		if last.IsZero() || !r.Runs && last.Sub(r.Last) < sameEnd {
			recent[r.Service()] = true
		}
	}
	return recent
}

// calledOnControlPlane returns the ports, as keys without a client, that a node of the API server called on its own pods.
func calledOnControlPlane(edges []flow.Edge, v *identity.View) map[flow.Key]bool {
	nodes := map[string]bool{}
	for _, e := range v.APIServer() {
		for _, node := range v.NodesAt(e.Addr) {
			nodes[node] = true
		}
	}
	out := map[flow.Key]bool{}
	for i := range edges {
		e := &edges[i]
		if e.Client.Kind != identity.Node || !e.Allowed() {
			continue
		}
		for _, m := range e.Servers.Items {
			if w := v.Find(m.What.Namespace, m.What.Name); w != nil && nodes[w.Node] && !mayBeProbe(e, w) {
				out[serverPort(e.Key)] = true
			}
		}
	}
	return out
}

// mayBeProbe reports whether the kubelet explains a call from a pod's own node. A node's address is recorded only for calls
// through a Service, which the kubelet does not make.
func mayBeProbe(e *flow.Edge, w *identity.Workload) bool {
	return e.Protocol == identity.TCP && slices.Contains(w.ProbePorts, e.Port) && len(e.Addrs.Items) == 0
}

// Inferred reports whether generated policies allow the dependency without a review.
func (d Dependency) Inferred() bool { return d.Client == apiServer }

// WithInferred returns the edges, followed by the inferred dependencies as accepted edges without traffic.
func WithInferred(edges []flow.Edge, unseen []Dependency) []flow.Edge {
	edges = slices.Clip(edges)
	for _, d := range unseen {
		if d.Inferred() {
			edges = append(edges, flow.Edge{Key: d.Key, Decision: flow.Decision{Accepted: true}})
		}
	}
	return edges
}
