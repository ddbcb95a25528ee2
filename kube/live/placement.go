package live

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// daemonSet has the fields of a DaemonSet that decide where its pods run.
type daemonSet struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Template corev1.PodTemplateSpec `json:"template"`
	} `json:"spec"`
}

// excludesNode reports whether the DaemonSet controller would remove a pod with this spec from r.Node. It returns false
// if the node cannot be read.
func (r *Removal) excludesNode(ctx context.Context, pod *corev1.PodSpec) bool {
	if r.Node == "" {
		return false
	}
	var node corev1.Node
	err := r.client.Do(ctx, restclient.Request{Path: "/api/v1/nodes/" + r.Node, NoRetry: true}, &node)
	return err == nil && !keepsRunning(pod, &node)
}

// keepsRunning reports whether the DaemonSet controller leaves a pod on a node.
func keepsRunning(pod *corev1.PodSpec, node *corev1.Node) bool {
	if !labels.SelectorFromSet(pod.NodeSelector).Matches(labels.Set(node.Labels)) {
		return false
	}
	if slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return evicts(t, pod.Tolerations) }) {
		return false
	}
	return meetsAffinity(pod.Affinity, node)
}

// meetsAffinity reports whether a node matches a term of the required node affinity, if there is one.
func meetsAffinity(affinity *corev1.Affinity, node *corev1.Node) bool {
	if affinity == nil || affinity.NodeAffinity == nil {
		return true
	}
	required := affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	if required == nil {
		return true
	}
	fields := labels.Set{"metadata.name": node.Name}
	return slices.ContainsFunc(required.NodeSelectorTerms, func(t corev1.NodeSelectorTerm) bool {
		empty := len(t.MatchExpressions) == 0 && len(t.MatchFields) == 0
		return !empty && meetsAll(t.MatchExpressions, node.Labels) && meetsAll(t.MatchFields, fields)
	})
}

// evicts reports whether a taint permanently evicts a pod with these tolerations. Kubernetes' own taints are ignored,
// because they describe temporary conditions.
func evicts(taint corev1.Taint, tolerations []corev1.Toleration) bool {
	if taint.Effect != corev1.TaintEffectNoExecute || strings.HasPrefix(taint.Key, "node.kubernetes.io/") {
		return false
	}
	return !slices.ContainsFunc(tolerations, func(t corev1.Toleration) bool { return tolerates(t, taint) })
}

func tolerates(t corev1.Toleration, taint corev1.Taint) bool {
	effectMatches := t.Effect == "" || t.Effect == taint.Effect
	keyMatches := t.Key == "" || t.Key == taint.Key
	comparesValue := t.Operator == "" || t.Operator == corev1.TolerationOpEqual
	valueMatches := !comparesValue || t.Value == taint.Value
	return effectMatches && keyMatches && valueMatches
}

var nodeOperators = map[corev1.NodeSelectorOperator]selection.Operator{
	corev1.NodeSelectorOpIn:           selection.In,
	corev1.NodeSelectorOpNotIn:        selection.NotIn,
	corev1.NodeSelectorOpExists:       selection.Exists,
	corev1.NodeSelectorOpDoesNotExist: selection.DoesNotExist,
	corev1.NodeSelectorOpGt:           selection.GreaterThan,
	corev1.NodeSelectorOpLt:           selection.LessThan,
}

// meetsAll reports whether set satisfies all requirements. A requirement that cannot be parsed counts as satisfied, so
// that it never causes a node's firewall to be removed.
func meetsAll(requirements []corev1.NodeSelectorRequirement, set labels.Set) bool {
	for _, r := range requirements {
		parsed, err := labels.NewRequirement(r.Key, nodeOperators[r.Operator], r.Values)
		if err == nil && !parsed.Matches(set) {
			return false
		}
	}
	return true
}
