//go:build e2e

package main

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// installFromRegistry publishes a release to a registry on loopback, installs it from there with Helm, and removes it.
func installFromRegistry(t *testing.T, built string) {
	t.Helper()
	registry := startRegistry(t)
	host := registry.Listener.Addr().String()
	for _, node := range []string{"1", "2"} {
		mirror := &httptest.Server{Config: &http.Server{Handler: registry.Config.Handler}}
		err := netns.Enter("/run/netns/"+os.Getenv("KUBE_CLUSTER")+"-"+node, func() (err error) {
			mirror.Listener, err = net.Listen("tcp", host)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		mirror.Start()
		defer mirror.Close()
	}
	r := release{origin: origin{registry: host}, version: "v0.0.9", date: time.Unix(0, 0)}
	if _, err := publishTo(t, map[string]string{runtime.GOARCH: built}, r); err != nil {
		t.Fatal(err)
	}

	clean := nodes(t, onNode)
	chart := "oci://" + r.chartRepository()
	if out, err := cluster("helm", "install", "bulkhead", chart, "--plain-http", "--namespace", Namespace, "--create-namespace"); err != nil {
		t.Fatal(out)
	}
	awaitRollout(t)
	if image := daemonField(".spec.containers[0].image"); image != r.imageRepository()+":v0.0.9" {
		t.Errorf("the daemon runs %s; want the published image", image)
	}
	if out, err := cluster("helm", "uninstall", "bulkhead", "--namespace", Namespace); err != nil {
		t.Fatal(out)
	}
	awaitRemoval(t, "the removal of the published release", clean)
}
