package kube

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestOVNAddresses(t *testing.T) {
	for want, annotations := range map[string]map[string]string{
		"[10.128.2.2 fd01::2 100.64.0.3]": {ovnSubnets: `{"default":["10.128.2.0/23","fd01::/64"]}`, ovnJoinAddrs: `{"default":{"ipv4":"100.64.0.3/16"}}`},
		"[10.128.2.2 100.64.0.4]":         {ovnSubnets: `{"default":"10.128.2.0/23"}`, ovnJoinAddr: `{"ipv4":"100.64.0.4/16"}`},
		"[]":                              {ovnSubnets: `{"default":7}`},
	} {
		var n corev1.Node
		n.Annotations = annotations
		if info, err := Node(&n); err != nil || fmt.Sprint(info.Overlay) != want {
			t.Errorf("%v: %v, %v; want %s", annotations, info.Overlay, err, want)
		}
	}
}

func TestPodAddressInNode(t *testing.T) {
	inv, err := ParseManifests("aws.yaml", []byte(`
{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 10.0.2.5}, {type: InternalIP, address: 10.0.2.77}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {nodeName: n1}, status: {podIP: 10.0.2.77}}`))
	if err != nil {
		t.Fatal(err)
	}
	v, err := inv.View()
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(v.AddrsByNode()["n1"]); got != "[10.0.2.5]" {
		t.Errorf("addresses of the node: %s", got)
	}
}
