package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/published"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// RestrictionsBy returns what a set of policies restricts for a workload, in any mode.
func RestrictionsBy(set *policy.Set, w *identity.Workload) api.Restrictions {
	r := api.Restrictions{
		Ingress: len(set.Selecting(w, policy.Ingress)) > 0,
		Egress:  len(set.Selecting(w, policy.Egress)) > 0,
		Lookups: set.Lookups(w).Restricted(),
		Node:    set.ClosesNode(w) != nil,
	}

	// Another rule may still deny some of these clients, so this errs towards calling a workload open.
	for rule := range admittingRules(set, w) {
		r.AnyClient = r.AnyClient || len(rule.Peers) == 0 || slices.ContainsFunc(rule.Peers, isEveryone)
		r.AnyAddress = r.AnyAddress || slices.ContainsFunc(rule.Peers, isWorld)
	}
	return r
}

// deciding returns the policies whose rules can decide in a direction of a workload. Isolation precedes the baseline tier.
func deciding(set *policy.Set, w *identity.Workload, d policy.Direction) []*policy.Policy {
	return slices.DeleteFunc(set.About(w, d), func(p *policy.Policy) bool {
		return p.Spec.Tier == policy.BaselineTier && len(set.Selecting(w, d)) > 0
	})
}

// admittingRules yields the active rules that allow calls to a workload.
func admittingRules(set *policy.Set, w *identity.Workload) iter.Seq[policy.Rule] {
	return func(yield func(policy.Rule) bool) {
		for _, p := range deciding(set, w, policy.Ingress) {
			for i, rule := range p.Rules(policy.Ingress) {
				isActive := rule.Expires.IsZero() || !set.Expired(p, policy.Ingress, i)
				if rule.Action == policy.ActionAllow && isActive && !yield(rule) {
					return
				}
			}
		}
	}
}

// admitsThroughNodes reports whether a rule admits nodes to a port to which they forward every outside client under their
// own address.
func (t *Table) admitsThroughNodes(w *identity.Workload) bool {
	for rule := range admittingRules(t.State.Policies.Set, w) {
		if !slices.ContainsFunc(rule.Peers, func(p policy.Peer) bool { return p.NodeSelector != nil }) {
			continue
		}
		for _, port := range t.forwardedPorts(w) {
			covers := func(p policy.Port) bool { return coversPort(p, w, port) }
			if len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, covers) {
				return true
			}
		}
	}
	return false
}

// forwardedPorts returns the published ports of a workload whose clients can arrive with the address of another node.
func (t *Table) forwardedPorts(w *identity.Workload) []identity.ContainerPort {
	if t.forwarding == nil {
		t.forwarding = map[string][]identity.KubeService{}
		for _, s := range t.State.View.Services {
			if !s.LocalTraffic {
				t.forwarding[s.Namespace] = append(t.forwarding[s.Namespace], s)
			}
		}
	}
	withoutHostPorts := *w // their clients keep their addresses
	withoutHostPorts.HostPorts = nil
	return published.Ports(&withoutHostPorts, t.forwarding[w.Namespace])
}

// coversPort reports whether the port of a rule includes a port of a workload.
func coversPort(p policy.Port, w *identity.Workload, port identity.ContainerPort) bool {
	switch {
	case cmp.Or(p.Protocol, identity.TCP) != port.Protocol:
		return false
	case p.Port == nil:
		return true
	case p.Port.Type == intstr.String:
		return w.PortNamed(p.Port.StrVal, port.Protocol) == port.Port
	}
	return p.Port.IntVal <= int32(port.Port) && int32(port.Port) <= ptr.Deref(p.EndPort, p.Port.IntVal)
}

func isEveryone(p policy.Peer) bool {
	if p.IPBlock != nil {
		return isWorld(p) && len(p.IPBlock.Except) == 0 && !p.External
	}
	allPods := p.PodSelector == nil || len(p.PodSelector.MatchLabels)+len(p.PodSelector.MatchExpressions) == 0
	return p.Network == policy.NetworkCluster || (p.NamespaceSelector != nil && selectsEveryNamespace(p.NamespaceSelector) && allPods)
}

// selectsEveryNamespace reports whether a selector requires nothing but a name, which every namespace has as a label.
func selectsEveryNamespace(s *metav1.LabelSelector) bool {
	restricts := func(r metav1.LabelSelectorRequirement) bool {
		return r.Key != "kubernetes.io/metadata.name" || r.Operator != metav1.LabelSelectorOpExists
	}
	return len(s.MatchLabels) == 0 && !slices.ContainsFunc(s.MatchExpressions, restricts)
}

func isWorld(p policy.Peer) bool {
	return p.Network == policy.NetworkWorld || p.IPBlock != nil && strings.HasSuffix(p.IPBlock.CIDR, "/0")
}

// restrictionsOf returns the restrictions of a workload, which may be a stand-in. It is the only definition of an enforced
// workload: one whose result has no gap. confirmed is zero if the workload does not run.
func (t *Table) restrictionsOf(w *identity.Workload, confirmed api.Protection) api.Restrictions {
	s := t.State
	r := RestrictionsBy(s.Policies.Set, w)
	r.Quarantine = s.QuarantineOf(w) != nil
	r.AnyAddress = r.AnyAddress || t.admitsThroughNodes(w)

	report, _ := t.ReportOf(w)
	switch mode := s.Modes.ModeOf(identity.Peer{Kind: identity.Pod, Workload: w}); {
	case InDoubt(confirmed):
		r.Gap = confirmed.Reason
	case mode != policy.Enforce:
		r.Gap = "mode " + mode.String() + " blocks nothing"
	case !r.Ingress && !r.Egress:
		r.Gap = "no policy isolates " + w.Name
	case !isolatesNext(s.Policies.Set, w):
		r.Gap = "its policies select a label of one revision, so they will not isolate the next one"
	case report.Unchained && confirmed.Status != "":
		r.Gap = "its next workload on " + NodeOf(s.View, w) + " would start without rules"
	}
	return r
}

// revisionLabels are the labels to which a controller gives a new value whenever a service changes.
var revisionLabels = []string{
	"pod-template-hash", "rollouts-pod-template-hash", "controller-revision-hash", "pod-template-generation",
	"controller-uid", "batch.kubernetes.io/controller-uid", "com.docker.compose.config-hash", "io.podman.compose.config-hash",
}

// isolatesNext reports whether some policy that isolates a workload also selects its successors.
func isolatesNext(set *policy.Set, w *identity.Workload) bool {
	return slices.ContainsFunc(slices.Concat(set.Selecting(w, policy.Ingress), set.Selecting(w, policy.Egress)), func(p *policy.Policy) bool {
		selector := p.Spec.PodSelector
		return !slices.ContainsFunc(revisionLabels, func(key string) bool {
			pins := func(e metav1.LabelSelectorRequirement) bool {
				return e.Key == key && e.Operator == metav1.LabelSelectorOpIn
			}
			return selector.MatchLabels[key] != "" || slices.ContainsFunc(selector.MatchExpressions, pins)
		})
	})
}

// weakest returns the restrictions that two workloads have in common.
func weakest(a, b api.Restrictions) api.Restrictions {
	if a.Gap == "" {
		a.Gap = b.Gap
	}
	a.Ingress, a.Egress = a.Ingress && b.Ingress, a.Egress && b.Egress
	a.Lookups, a.Node, a.Quarantine = a.Lookups && b.Lookups, a.Node && b.Node, a.Quarantine && b.Quarantine
	a.AnyClient, a.AnyAddress = a.AnyClient || b.AnyClient, a.AnyAddress || b.AnyAddress
	return a
}

// Restrictions returns those of each service. For one that does not run, they are those of its next workload, if it is
// among the stand-ins.
func (t *Table) Restrictions(standIns []*identity.Workload) map[identity.Service]*api.Restrictions {
	running, stopped := map[identity.Service]*api.Restrictions{}, map[identity.Service]*api.Restrictions{}
	add := func(to map[identity.Service]*api.Restrictions, w *identity.Workload, confirmed api.Protection) {
		r := t.restrictionsOf(w, confirmed)
		if others := to[w.Service]; others != nil {
			r = weakest(*others, r)
		}
		to[w.Service] = &r
	}

	for _, w := range t.State.View.Workloads {
		if t.Counts(w) {
			add(running, w, t.Of(w))
		} else if !w.HostNetwork {
			add(stopped, w, api.Protection{})
		}
	}
	for _, w := range standIns {
		add(stopped, w, api.Protection{})
	}
	maps.Copy(stopped, running)
	return stopped
}
