package kubesync_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestWebhooks(t *testing.T) {
	var server livetest.Server
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	server.Apply(t, `kind: ValidatingWebhookConfiguration
metadata: {name: a}
webhooks: [{clientConfig: {service: {namespace: ops, name: admit}}}, {clientConfig: {url: "https://hook.example.com"}}]
---
kind: APIService
metadata: {name: b}
spec: {service: {namespace: ops, name: metrics, port: 6443}}
---
kind: APIService
metadata: {name: c}
spec: {}
---
kind: CustomResourceDefinition
metadata: {name: d}
spec: {conversion: {strategy: Webhook, webhook: {clientConfig: {service: {namespace: ops, name: convert, port: 9443}}}}}`)
	refs, err := n.Inventory.Webhooks(t.Context())
	var got []string
	for _, r := range refs {
		got = append(got, fmt.Sprintf("%s:%d", r.Service, r.Port))
	}
	if want := []string{"ops/admit:443", "ops/metrics:6443", "ops/convert:9443"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
