package identity

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

const (
	app       = "app.kubernetes.io/name"
	instance  = "app.kubernetes.io/instance"
	component = "app.kubernetes.io/component"
	version   = "app.kubernetes.io/version"
	hash      = "pod-template-hash"
	job       = "batch.kubernetes.io/job-name"
)

// TestServiceOfPod derives the service of a workload with and without its owner reference. The
// results must be equal, because not every node knows the owner.
func TestServiceOfPod(t *testing.T) {
	long := "the-observability-stack-of-payments-prometheus-node-exp" // 55 bytes, so the hash is truncated in the pod's name
	for _, c := range []struct {
		pod    string
		owner  Owner
		labels Labels
		want   string
	}{
		// Pods of controllers.
		{"shop-web-7d9f8c6b5-x2k9p", Owner{"ReplicaSet", "shop-web-7d9f8c6b5"}, Labels{app: "shop", component: "web", hash: "7d9f8c6b5"}, "shop-web"},
		{"shop-db-0", Owner{"StatefulSet", "shop-db"}, Labels{app: "shop", "statefulset.kubernetes.io/pod-name": "shop-db-0"}, "shop-db"},
		{"agent-x7k2p", Owner{"DaemonSet", "agent"}, Labels{"app": "agents", "controller-revision-hash": "abc"}, "agent"},
		{"blue-nginx-5b5c8f9d7-zz2l4", Owner{"ReplicaSet", "blue-nginx-5b5c8f9d7"}, Labels{app: "nginx", instance: "blue", hash: "5b5c8f9d7"}, "blue-nginx"},
		{"reviews-v2-7d9f8c6b5-x2k9p", Owner{"ReplicaSet", "reviews-v2-7d9f8c6b5"}, Labels{"app": "reviews", "version": "v2", hash: "7d9f8c6b5"}, "reviews-v2"},
		{"web-6cbd8f7c5-q8v7k", Owner{"ReplicaSet", "web-6cbd8f7c5"}, Labels{"app": "x", "rollouts-pod-template-hash": "6cbd8f7c5"}, "web"},
		{"old-x7k2p", Owner{"ReplicationController", "old"}, Labels{"app": "web"}, "old"},
		{"nginx-2-7d9f8c6b5-x2k9p", Owner{"ReplicaSet", "nginx-2-7d9f8c6b5"}, Labels{"app": "nginx", hash: "7d9f8c6b5"}, "nginx-2"},
		{long + "-7dx2k9p", Owner{"ReplicaSet", long + "-7d9f8c6b5"}, Labels{hash: "7d9f8c6b5"}, long},
		{(long + "orter-x")[:58] + "x2k9p", Owner{"ReplicaSet", long + "orter-x-7d9f8c6b5"}, Labels{hash: "7d9f8c6b5"}, long + "ort"},
		// Jobs keep their name from run to run.
		{"backup-28912345-k8x2p", Owner{"Job", "backup-28912345"}, Labels{"app": "backup", job: "backup-28912345"}, "backup"},
		{"backup-manual-w7x-k8x2p", Owner{"Job", "backup-manual-w7xbc"}, Labels{job: "backup-manual-w7xbc"}, "backup"},
		{"backup-manual-k8x2p", Owner{"Job", "backup-manual"}, Labels{job: "backup-manual"}, "backup"},
		{"backup-manual-2-k8x2p", Owner{"Job", "backup-manual-2"}, Labels{job: "backup-manual-2"}, "backup"},
		{"shop-migrate-4-k8x2p", Owner{"Job", "shop-migrate-4"}, Labels{"app": "shop", "job-name": "shop-migrate-4"}, "shop-migrate"},
		{"pg-2-join-k8x2p", Owner{"Job", "pg-2-join"}, Labels{"db.example.io/cluster": "pg", job: "pg-2-join"}, "pg-join"},
		{"etl-2-load-k8x2p", Owner{"Job", "etl-2-load"}, Labels{job: "etl-2-load"}, "etl-2-load"},
		{"build-3f9a2c1-k8x2p", Owner{"Job", "build-3f9a2c1"}, Labels{job: "build-3f9a2c1"}, "build"},
		{"to-mssql-k8x2p", Owner{"Job", "to-mssql"}, Labels{job: "to-mssql"}, "to-mssql"},
		// Containers of Compose and of systemd units.
		{"shop_web_1", Owner{}, Labels{"com.docker.compose.project": "shop", "com.docker.compose.service": "web", "PODMAN_SYSTEMD_UNIT": "podman-compose@shop.service"}, "shop-web"},
		{"systemd-cache", Owner{}, Labels{"PODMAN_SYSTEMD_UNIT": "cache.service"}, "cache"},
		{"worker-3", Owner{}, Labels{"PODMAN_SYSTEMD_UNIT": "worker@3.service"}, "worker"},
		// Workloads without an owner are named by their stable labels.
		{"web-1", Owner{}, Labels{"app": "web", "tier": "front"}, "web"},
		{"a", Owner{}, Labels{app: "shop", component: "web", version: "1.4.2"}, "shop-web"},
		{"b", Owner{}, Labels{app: "shop", component: "db", version: "1.4.3"}, "shop-db"},
		{"shop-1", Owner{}, Labels{app: "shop", component: "web"}, "shop-web"},
		{"a", Owner{}, Labels{app: "nginx", instance: "blue"}, "blue-nginx"},
		{"a", Owner{}, Labels{"app": "nginx", "release": "green", "chart": "nginx-1.2.3"}, "green-nginx"},
		{"web-1", Owner{}, Labels{"app": "shop", "tier": "web"}, "shop-web"},
		{"a", Owner{}, Labels{"app": "web", "build": "417", "commit": "5a49bbc"}, "web"},
		{"cart-1", Owner{}, Labels{"service": "cart", "stage": "prod"}, "cart"},
		{"node-1", Owner{}, Labels{"rack": "a"}, "node-a"},
		{"x", Owner{}, Labels{"app": "cart", app: "shop-cart"}, "shop-cart"},
		{"x", Owner{}, Labels{"name": "d", "k8s-app": "c", "app": ""}, "c"},
		// Image labels are ignored.
		{"blog", Owner{}, Labels{"name": "ubi8/nginx-118", "vendor": "Red Hat, Inc.", "com.redhat.component": "nginx-118-container"}, "blog"},
		{"blog", Owner{}, Labels{"name": "fedora", "vendor": "Fedora Project"}, "blog"},
		{"blog", Owner{}, Labels{"app": "blog", "org.opencontainers.image.title": "nginx", "architecture": "x86_64"}, "blog"},
		// Workloads without labels.
		{"cart-7d9f8c6b5-x2k9p", Owner{}, nil, "cart"},
		{"backup-28912345-k8x2p", Owner{}, nil, "backup"},
		{"db-12", Owner{}, nil, "db"},
		{"web-https", Owner{}, nil, "web-https"},
		{"kube-proxy-node1", Owner{"Node", "node1"}, nil, "kube-proxy"},
		{"-0", Owner{}, nil, "-0"},
	} {
		if got := ServiceOfPod("shop", c.pod, c.owner, c.labels, nil); got != (Service{"shop", c.want}) {
			t.Errorf("%s %v of %v: got %s, want shop/%s", c.pod, c.labels, c.owner, got, c.want)
		}
		if c.owner.Kind == "Node" {
			continue // static pods use the host network, so no runtime reports them
		}
		if got := ServiceOfPod("shop", c.pod, Owner{}, c.labels, nil); got.Name != c.want {
			t.Errorf("%s %v without its owner: got %s, want shop/%s", c.pod, c.labels, got, c.want)
		}
	}
}

// The names of an owner and of its pod give the same service, and a configured label takes
// precedence.
func TestServiceOf(t *testing.T) {
	for _, c := range []struct {
		name   string
		labels Labels
		order  []string
		want   string
	}{
		{"reviews-v1", Labels{"app": "reviews", "version": "v1"}, nil, "reviews-v1"},
		{"otel-collector-agent", Labels{app: "opentelemetry-collector", instance: "example"}, nil, "otel-collector-agent"},
		{"web-1", Labels{"app": "web"}, nil, "web"},
		{"db-2", Labels{"version": "2"}, nil, "db-2"},
		{"db-2", nil, nil, "db"},
		{"cart-7d9f8c6b5-x2k9p", Labels{hash: "7d9f8c6b5", "app": "x"}, nil, "cart"},
		{"x", Labels{"app": "cart", "team": "web"}, []string{"team"}, "web"},
		{"x", Labels{"team": "ubi8/nginx-118"}, []string{"team"}, "ubi8/nginx-118"},
		{"x", Labels{"app": "cart"}, []string{"team"}, "x"},
	} {
		if got := ServiceOf("shop", c.name, c.labels, c.order); got != (Service{"shop", c.want}) {
			t.Errorf("%s %v: got %s, want shop/%s", c.name, c.labels, got, c.want)
		}
	}
}

// ParseService reverses Service.String for any label value.
func TestParseService(t *testing.T) {
	for _, value := range []string{"web", "ubi8/nginx-118", "/", "a b", "shop/web/1", "ünï", "line\nbreak", strings.Repeat("x", 5000)} {
		s := ServiceOfPod("shop", "x", Owner{}, Labels{"team": value}, []string{"team"})
		if got, err := ParseService(s.String()); err != nil || got != s {
			t.Errorf("%q: read as %q, %v", s, got, err)
		}
		if len(s.Name) > naming.MaxServiceName || strings.Contains(s.Name, "\n") {
			t.Errorf("%.20q: name %.20q of %d bytes", value, s.Name, len(s.Name))
		}
	}
	for _, text := range []string{"", "web", "/web", "shop/"} {
		if s, err := ParseService(text); err == nil {
			t.Errorf("%q was read as %q", text, s)
		}
	}
}
