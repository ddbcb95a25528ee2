package kube

import (
	"fmt"
	"testing"
)

func TestNodeOverlayAddresses(t *testing.T) {
	for annotations, want := range map[string]string{
		"{}": "[10.88.2.0 10.88.2.1]",
		"{projectcalico.org/IPv4IPIPTunnelAddr: 10.88.2.1}":    "[10.88.2.0 10.88.2.1]",
		"{projectcalico.org/IPv4VXLANTunnelAddr: 10.88.77.64}": "[10.88.77.64]",
	} {
		inv, err := ParseManifests("f", []byte("apiVersion: v1\nkind: Node\nmetadata: {name: n2, annotations: "+annotations+"}\nspec: {podCIDR: 10.88.2.0/24, podCIDRs: [10.88.2.0/24]}"))
		if err != nil {
			t.Fatal(err)
		}
		overlay := inv.Nodes["n2"].Overlay
		if got := fmt.Sprint(overlay); got != want {
			t.Fatalf("%s: got %s, want %s", annotations, got, want)
		}
		if got := fmt.Sprint(inv.Nodes["n2"].PodRanges); got != "[10.88.2.0/24]" {
			t.Errorf("%s: pod ranges %s", annotations, got)
		}
		v, err := inv.View()
		if err != nil {
			t.Fatal(err)
		}
		if got := v.Peer(overlay[0]).String(); got != "node:n2" {
			t.Errorf("%s is named %s", overlay[0], got)
		}
	}
}
