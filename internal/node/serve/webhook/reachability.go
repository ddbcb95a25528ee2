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
	reached             = "the API server reached Bulkhead's webhook"
	// maxMissed is the number of consecutive failures that are reported. Fewer occur while daemons start.
	maxMissed = 4
)

// reachable returns false if the API server accepts the dry run without calling the webhook.
func (w *Webhook) reachable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, registerEvery)
	defer cancel()
	namespace, name := w.objectName()
	client := w.kubernetes.Client()
	var configuration admissionregistrationv1.ValidatingWebhookConfiguration
	if client.Get(ctx, path.Join(configurations, name), &configuration) != nil ||
		!slices.ContainsFunc(configuration.Webhooks, func(h admissionregistrationv1.ValidatingWebhook) bool { return h.Name == reachabilityWebhook }) {
		return true // an earlier chart
	}
	request, err := client.Build(restclient.Request{
		Method: http.MethodPost, Path: path.Join("/apis/coordination.k8s.io/v1/namespaces", namespace, "leases"), Query: url.Values{"dryRun": {"All"}},
		Body: map[string]any{"metadata": map[string]any{"name": name, "labels": map[string]string{reachabilityLabel: "true"}}},
	})
	if err != nil {
		return true
	}
	result := request.WarningHandler(rest.NoWarnings{}).Do(ctx)
	return result.Error() != nil || slices.ContainsFunc(result.Warnings(), func(h netutil.WarningHeader) bool { return h.Text == reached })
}

func (w *Webhook) reportUnreachable(is bool) {
	_, port, _ := net.SplitHostPort(string(w.cfg.Kubernetes.Webhook)) // the configuration has validated it
	w.health.WarnIf("webhook reachability", is, "the API server cannot reach the webhook, so kubectl shows no previews and each change of a policy may wait 2 seconds; "+
		"allow TCP port %s from the control plane to the nodes, or set the chart value webhook.enabled=false", port)
}
