package kube

import (
	"fmt"
	"testing"
)

// Only the last definition of a Service decides whether it is assigned an address.
func TestDuplicateServiceKeepsItsAddress(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: cart}, spec: {ports: [{port: 80}], clusterIP: %q}}\n---\n"
	for clusterIP, want := range map[string]string{"192.0.2.7": "[192.0.2.7]", "None": "[]"} {
		inv, err := ParseManifests("cart.yaml", fmt.Appendf(nil, service+service, "", clusterIP))
		if err != nil {
			t.Fatal(err)
		}
		if err := inv.Complete(); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(inv.Services[0].Addrs); got != want {
			t.Errorf("clusterIP %s: addresses %s, want %s", clusterIP, got, want)
		}
	}
}
