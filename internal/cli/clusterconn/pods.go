package clusterconn

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// Names in the chart.
const (
	defaultNamespace = "bulkhead-system"
	daemonSelector   = "app.kubernetes.io/name=bulkhead,app.kubernetes.io/component=daemon"
	daemonContainer  = "bulkheadd"
	daemonBinding    = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/bulkhead"
)

// The limits for a list of daemon pods. Any daemon can answer for the cluster, so a few are usually enough.
const (
	fewPods = "50"
	allPods = "0"
)

// daemonPods returns the pods whose daemon is running, at least one. The pod on the given node comes first, and then the
// ready ones. The order is stable, so that consecutive commands use the same node.
//
// It never searches all namespaces by label: anyone who can create a pod could then pose as a daemon.
func (c *Client) daemonPods(ctx context.Context, node, limit string) ([]corev1.Pod, error) {
	namespace := cmp.Or(c.options.DaemonNamespace, defaultNamespace)
	pods, err := c.listDaemons(ctx, namespace, "", limit)
	mayBeElsewhere := len(pods) == 0 && (err == nil || api.HasCode(err, api.Denied))
	if mayBeElsewhere && c.options.DaemonNamespace == "" {
		if other := c.boundNamespace(ctx); other != "" && other != namespace {
			namespace = other
			pods, err = c.listDaemons(ctx, namespace, "", limit)
		}
	}
	if err != nil {
		return nil, withRBACHint(err, namespace)
	}
	if len(pods) == 0 {
		return nil, api.Errorf(api.NotReady, "no Bulkhead daemon found in namespace %s; "+
			"install the chart, or check --context and --bulkhead-namespace", namespace)
	}
	slices.SortFunc(pods, func(a, b corev1.Pod) int {
		readyFirst := ordered.CompareBool(!isReady(&a), !isReady(&b))
		return cmp.Or(readyFirst, cmp.Compare(a.Spec.NodeName, b.Spec.NodeName))
	})
	if node != "" {
		// If the node has no daemon, the request goes to another one, which reports that the node is unknown.
		preferred, _ := c.listDaemons(ctx, namespace, "spec.nodeName="+node, limit)
		if len(preferred) > 0 {
			others := slices.DeleteFunc(pods, func(p corev1.Pod) bool { return p.Spec.NodeName == node })
			pods = append(preferred, others...)
		}
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return !running(&p) })
	if len(pods) == 0 && limit != allPods {
		return c.daemonPods(ctx, node, allPods)
	}
	if len(pods) == 0 {
		return nil, api.Errorf(api.NotReady, "no Bulkhead daemon is running; see: kubectl -n %s get pods"+switchAdvice, namespace)
	}
	return pods, nil
}

func (c *Client) listDaemons(ctx context.Context, namespace, fields, limit string) ([]corev1.Pod, error) {
	var list corev1.PodList
	query := url.Values{"labelSelector": {daemonSelector}, "fieldSelector": {fields}, "limit": {limit}}
	err := c.Do(ctx, restclient.Request{Path: "/api/v1/namespaces/" + namespace + "/pods", Query: query}, &list)
	return list.Items, err
}

// boundNamespace returns the namespace of the daemons' service account, or "" if it cannot be read.
func (c *Client) boundNamespace(ctx context.Context) string {
	var binding struct{ Subjects []struct{ Namespace string } }
	if c.Get(ctx, daemonBinding, &binding) != nil || len(binding.Subjects) == 0 {
		return ""
	}
	return binding.Subjects[0].Namespace
}

func withRBACHint(err error, namespace string) error {
	if !api.HasCode(err, api.Denied) {
		return err
	}
	return api.Errorf(api.Denied, "%v; to reach the Bulkhead daemons, "+
		"ask a cluster administrator for list on pods and for get and create on pods/exec in namespace %s", err, namespace)
}

// isReady reports whether a pod is ready and not terminating.
func isReady(p *corev1.Pod) bool {
	ready := func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue }
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, ready)
}

func running(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		return s.Name == daemonContainer && s.State.Running != nil
	})
}
