package migrate

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	ciliumNamespace = "io.kubernetes.pod.namespace"
	reservedPrefix  = "reserved:"
)

func isReserved(r requirement) bool { return strings.HasPrefix(r.key, reservedPrefix) }

// ciliumSelector reads a label selector whose keys may have a source prefix or be Cilium's own labels.
func ciliumSelector(v value) term {
	v.only("matchLabels", "matchExpressions")
	var t term
	labels := v.get("matchLabels")
	for _, key := range labels.keys() {
		t = append(t, requirement{key: ciliumKey(key), op: opIn, values: []string{labels.get(key).text()}})
	}
	for _, e := range v.get("matchExpressions").items() {
		op := e.only("key", "operator", "values").get("operator")
		r, ok := selectorOperators[metav1.LabelSelectorOperator(op.text())]
		r.key = ciliumKey(e.get("key").text())
		for _, item := range e.get("values").items() {
			r.values = append(r.values, item.text())
		}
		switch {
		case !ok:
			op.invalid("%q: want In, NotIn, Exists or DoesNotExist", op.text())
		case (r.op == opIn) != (len(r.values) > 0):
			e.invalid("In and NotIn need values; Exists and DoesNotExist take none")
		default:
			t = append(t, r)
		}
	}
	return t
}

func ciliumKey(key string) string {
	source, rest, hasSource := strings.Cut(key, ":")
	isKnownSource := source == "k8s" || source == "any" || source == "node"
	if hasSource && isKnownSource {
		key = rest
	}
	if label, ok := strings.CutPrefix(key, "io.cilium.k8s.namespace.labels."); ok {
		return namespacePrefix + label
	}
	switch key {
	case ciliumNamespace:
		return namespaceName
	case "io.cilium.k8s.policy.serviceaccount":
		return serviceAccountKey
	case "io.cilium.k8s.policy.cluster":
		return clusterKey
	}
	return key
}

// ciliumEndpoints converts an item of fromEndpoints or toEndpoints. It is limited to the policy's
// namespace unless it has a condition on namespaces.
func (r ruleContext) ciliumEndpoints(v value) []policy.Peer {
	t := ciliumSelector(v)
	if slices.ContainsFunc(t, isReserved) {
		if len(t) == 1 && !t[0].not {
			return r.ciliumEntity(v, strings.TrimPrefix(t[0].key, reservedPrefix))
		}
		return r.unknownPeer(v, "a reserved label cannot be negated or combined with others")
	}
	named := slices.ContainsFunc(t, func(x requirement) bool { return strings.HasPrefix(x.key, namespacePrefix) })
	if !named {
		t = append(t, inNamespace(v.object.Namespace)...)
	}
	peers := r.podPeers(v, t)
	// Cilium requires the namespace label only in cluster-wide selectors that do not mention it. Otherwise,
	// purely negative selectors also match identities without pod labels: nodes and the world.
	podsOnly := v.object.Namespace == "" && !strings.Contains(fmt.Sprint(v.plain()), ciliumNamespace)
	if !podsOnly && t.matches(nil) {
		v.report(Exact, "has only negative conditions, so it also matches nodes and outside addresses, as in Cilium")
		peers = append(peers, notPods(nil)...)
	}
	return peers
}
