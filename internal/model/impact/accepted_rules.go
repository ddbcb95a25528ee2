package impact

import (
	"cmp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// AcceptedCalls returns the calls that a user has allowed, and that only their rules record: "allow" makes no edge for a
// name, or if both ends are isolated. They belong in [Evidence.Planned]. A call has one port, and one service or name at each end.
func AcceptedCalls(current *state.State, hasEdge func(flow.Key) bool) (out []flow.Edge) {
	world := current.WithoutQuarantines().Permanent().BriefWorld()
	visited := map[flow.Key]bool{}
	for _, p := range current.Policies.Set.Policies() {
		for _, key := range acceptedIn(current.View, p) {
			if visited[key] || hasEdge(key) {
				continue
			}
			visited[key] = true

			// Another rule may have overridden the decision since.
			e := flow.Edge{Key: key}
			seen := resolve.SeenEdge(current.View, &e)
			if d, _, known := world.Strictest(&seen); known && d.Verdict == policy.Allow {
				out = append(out, e)
			}
		}
	}
	return out
}

// acceptedIn returns the single calls for which a policy has a permission that a user asked for.
func acceptedIn(view *identity.View, p *policy.Policy) (keys []flow.Key) {
	if !strings.Contains(p.Annotations[reasons.Annotation], api.BasisAccepted) { // most policies have none
		return nil
	}
	own, found := onlyService(view, p.Namespace, &p.Spec.PodSelector)
	if !found {
		return nil
	}

	table := reasons.Of(p)
	for _, x := range reasons.Allowed(p) {
		isOnePort := x.Port != nil && x.Port.Port != nil && x.Port.Port.Type == intstr.Int && x.Port.EndPort == nil
		if x.Peer == nil || !isOnePort || table.Permission(x.Direction, x.Peer, x.Port).Basis != api.BasisAccepted {
			continue
		}
		peer, found := onlyPeer(view, p.Namespace, x)
		if !found {
			continue
		}

		key := flow.Key{Client: own, Server: peer, Protocol: cmp.Or(x.Port.Protocol, identity.TCP), Port: uint16(x.Port.Port.IntVal)}
		if x.Direction == policy.Ingress {
			key.Client, key.Server = peer, own
		}
		keys = append(keys, key)
	}
	return keys
}

// onlyPeer returns the peer of a permission in a namespace, if that is one service or one name.
func onlyPeer(view *identity.View, namespace string, x reasons.Permission) (_ flow.End, found bool) {
	switch named := x.Namespaces(); {
	case x.Peer.DNSName != "":
		return flow.End{Kind: identity.World, Name: x.Peer.DNSName}, !strings.ContainsAny(x.Peer.DNSName, "*?")
	case x.Peer.PodSelector == nil:
	case x.Peer.NamespaceSelector == nil:
		return onlyService(view, namespace, x.Peer.PodSelector)
	case len(named) == 1:
		return onlyService(view, named[0], x.Peer.PodSelector)
	}
	return flow.End{}, false
}

// onlyService returns the service whose running workloads a selector matches, if there is exactly one.
func onlyService(view *identity.View, namespace string, selector *metav1.LabelSelector) (end flow.End, found bool) {
	for _, w := range view.In(namespace) {
		if !effect.MatchesPod(selector, w, false) {
			continue
		}
		if found && w.Service != end.Service {
			return flow.End{}, false
		}
		end, found = flow.End{Kind: identity.Pod, Service: w.Service}, true
	}
	return end, found
}
