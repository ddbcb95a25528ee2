package webhook_test

import (
	"fmt"
	"net"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
)

// freeAddress returns a loopback address for a listener.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func withWebhook(namespace, address string) func(*config.Config) {
	return func(c *config.Config) {
		c.Kubernetes.DaemonSet, c.Kubernetes.Webhook = namespace+"/bulkhead", config.ListenAddress(address)
	}
}

// dbPolicy lets one client of its namespace reach shop/db.
func dbPolicy(name, mode, client string) string {
	return fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop}\n"+
		"spec: {mode: %s, podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: %s}}}]}]}", name, mode, client)
}

func namespace(name, metadata string) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Namespace\nmetadata: {name: %s, %s}", name, metadata)
}
