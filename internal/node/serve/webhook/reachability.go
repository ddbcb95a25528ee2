package webhook

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	netutil "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// The API server ignores a webhook that it cannot reach. To notice that, the elected daemon creates a labelled Lease
// in a dry run, which one of the chart's webhooks answers with a warning.

const (
	reachabilityWebhook = "reachability.preview.bulkhead.dev"
	reachabilityLabel   = "bulkhead.dev/reachability"
	reachedWarning      = "the API server reached Bulkhead's webhook"
	// maxMissed is the number of consecutive failures that causes a warning. A few are normal while daemons start.
	maxMissed = 4
)

// reachable returns false only if the API server accepts the dry run without calling the webhook. Any other failure proves
// nothing, so it counts as reachable.
func (w *Webhook) reachable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, registerEvery)
	defer cancel()
	namespace, name := w.objectName()
	if !w.hasReachabilityWebhook(ctx, name) {
		return true // the chart of an earlier release has no such webhook
	}
	metadata := map[string]any{"name": name, "labels": map[string]string{reachabilityLabel: "true"}}
	request, err := w.kubernetes.Client().Build(restclient.Request{
		Method: http.MethodPost,
		Path:   path.Join("/apis/coordination.k8s.io/v1/namespaces", namespace, "leases"),
		Query:  url.Values{"dryRun": {"All"}},
		Body:   map[string]any{"metadata": metadata},
	})
	if err != nil {
		return true
	}
	result := request.WarningHandler(rest.NoWarnings{}).Do(ctx)
	if result.Error() != nil {
		return true
	}
	return slices.ContainsFunc(result.Warnings(), func(h netutil.WarningHeader) bool { return h.Text == reachedWarning })
}

// hasReachabilityWebhook reports whether a configuration can be read and has the webhook that answers the dry run.
func (w *Webhook) hasReachabilityWebhook(ctx context.Context, name string) bool {
	var configuration admissionregistrationv1.ValidatingWebhookConfiguration
	if err := w.kubernetes.Client().Get(ctx, path.Join(configurations, name), &configuration); err != nil {
		return false
	}
	return slices.ContainsFunc(configuration.Webhooks, func(h admissionregistrationv1.ValidatingWebhook) bool {
		return h.Name == reachabilityWebhook
	})
}

func (w *Webhook) reportUnreachable(unreachable bool) {
	_, port, _ := net.SplitHostPort(string(w.cfg.Kubernetes.Webhook)) // the configuration has validated it
	w.health.WarnIf("webhook reachability", unreachable,
		"the API server cannot reach the webhook, so kubectl shows no previews and each change of a policy may wait 2 seconds; "+
			"allow TCP port %s from the control plane to the nodes, or set the chart value webhook.enabled=false", port)
}
