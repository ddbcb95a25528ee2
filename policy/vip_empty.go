package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// The Service proxy rejects connections to a port without ready backends. A client that is allowed to reach the
// Service's pods must receive that rejection, not a timeout and an alert. Since the pods do not exist, hypothetical
// pods (stand-ins) are evaluated instead. Assumptions about them err toward allowing, which is safe because the port
// has no ready backends, and real backends are evaluated when they appear.

// emptyPortStandIn returns an allowed stand-in for the queried Service port, if that has no ready backends.
func (s *side) emptyPortStandIn(q *query) (backendResult, bool) {
	return s.allowedStandIn(q.view, q.subject, q.view.EmptyPort(q.vipKey()))
}

// explainStandIn records and returns the decision for a Service port whose stand-in is allowed.
func (s *side) explainStandIn(standIn *backendResult, to identity.Destination) SideDecision {
	s.explain(&standIn.query, standIn.found)
	s.Reason = fmt.Sprintf("service %s has no ready backends, but its pods are allowed: %s", to.Service, s.Reason)
	return s.SideDecision
}

// allowedStandIn finds a stand-in for the pods of an empty port that the subject may reach. e may be nil.
func (l *orderedRules) allowedStandIn(v *identity.View, subject *identity.Workload, e *identity.EmptyPort) (backendResult, bool) {
	if e == nil {
		return backendResult{}, false
	}
	q := &query{
		view:         v,
		dir:          Egress,
		subject:      replicaOf(subject), // the subject itself may be one of the former backends
		other:        v.Peer(e.Key.Addr),
		protocol:     e.Key.Protocol,
		port:         e.Key.Port,
		emptyService: e.Service,
	}
	named := l.decide(q, byName)
	for _, b := range l.standIns(e) {
		// A stand-in without an address gets that of the Service, so that Deny rules for CIDRs can match it.
		peer := identity.Peer{Kind: identity.Pod, Workload: b.Workload, Addr: e.Key.Addr}
		if addrs := addrsInFamily(b.Workload, e.Key.Addr); len(addrs) > 0 {
			peer.Addr = addrs[0]
		}
		if x := l.backendResult(q, named, peer, b.Port); x.allow && x.builtIn == "" {
			return x, true
		}
	}
	return backendResult{}, false
}

// standIns returns the former backends of an empty port, and hypothetical pods that its Service
// would select.
func (l *orderedRules) standIns(e *identity.EmptyPort) []identity.Backend {
	out := slices.Clone(e.Former)
	s := e.Service
	if len(s.Selector) == 0 {
		return out
	}
	labels := append([]identity.Labels{s.Selector}, e.Remembered...)
	l.each(func(r *rule, _ bool, _ int32) {
		for i := range r.peers {
			if narrower := r.peers[i].pods.exampleLabels(s.Selector); narrower != nil {
				labels = append(labels, narrower)
			}
		}
	})
	for _, port := range l.standInPorts(e) {
		for _, set := range labels {
			out = append(out, identity.Backend{Port: port.Port, Workload: standInPod(e, set, port)})
		}
	}
	return out
}

// standInPod returns a hypothetical pod behind an empty port.
func standInPod(e *identity.EmptyPort, labels identity.Labels, port identity.ContainerPort) *identity.Workload {
	s := e.Service
	return &identity.Workload{
		ID:              "stand-in",
		Namespace:       s.Namespace,
		Name:            s.Name,
		Service:         identity.Service{Namespace: s.Namespace, Name: cmp.Or(labels[identity.ServiceLabel], s.Name)},
		ServiceAccount:  identity.AccountNamed(labels[identity.ServiceAccountLabel]),
		Labels:          labels,
		NamespaceLabels: e.NamespaceLabels,
		Ports:           []identity.ContainerPort{port},
	}
}

// standInPorts lists the ways in which a pod might declare the target port. The Service gives either the port's name or
// its number, while a rule may use the other. Unless a former backend is known, the missing half is guessed from the rules.
func (l *orderedRules) standInPorts(e *identity.EmptyPort) []identity.ContainerPort {
	known := identity.ContainerPort{Name: e.Port.TargetName, Protocol: e.Key.Protocol, Port: cmp.Or(e.Port.Target, e.Port.Port)}
	if len(e.Former) > 0 && known.Name != "" {
		known.Port = e.Former[0].Port
	}
	out := []identity.ContainerPort{known}
	if len(e.Former) > 0 {
		return out
	}
	specific := func(p peer) bool { return p.service != nil || (p.pods != nil && !p.pods.empty()) }
	l.each(func(r *rule, _ bool, _ int32) {
		if !slices.ContainsFunc(r.peers, specific) {
			return // a rule for all pods does not indicate which ports these pods use
		}
		for _, p := range r.ports {
			guess := known
			if known.Name == "" {
				guess.Name = p.name
			} else if p.low != 0 {
				guess.Port = p.low
			}
			if p.protocol == known.Protocol && !slices.Contains(out, guess) {
				out = append(out, guess)
			}
		}
	})
	return out
}

// exampleLabels returns labels that satisfy s, provided that s requires all the given labels and at
// least one more term. Otherwise it returns nil.
func (s *selector) exampleLabels(labels identity.Labels) identity.Labels {
	if s == nil || len(s.terms) <= len(labels) {
		return nil
	}
	for key, value := range labels {
		requires := func(t term) bool {
			return t.key == key && t.op == metav1.LabelSelectorOpIn && slices.Contains(t.values, value)
		}
		if !slices.ContainsFunc(s.terms, requires) {
			return nil
		}
	}
	out := identity.Labels{}
	for _, t := range s.terms {
		switch t.op {
		case metav1.LabelSelectorOpIn:
			out[t.key] = t.values[0]
		case metav1.LabelSelectorOpExists:
			out[t.key] = ""
		}
	}
	maps.Copy(out, labels)
	return out
}

// reachesEmpty reports whether a workload may reach the pods of a Service port that lost its last ready backend or
// gained its first.
func (a *Affected) reachesEmpty(w *identity.Workload) bool {
	if len(a.empty) == 0 {
		return false
	}
	l := a.set.orderedRules(w, Egress)
	return !l.noPolicy && slices.ContainsFunc(a.empty, func(e *identity.EmptyPort) bool {
		_, ok := l.allowedStandIn(a.view, w, e)
		return ok
	})
}
