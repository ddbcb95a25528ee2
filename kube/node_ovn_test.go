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
