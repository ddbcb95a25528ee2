package directory

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestInAmbientMesh(t *testing.T) {
	istio := identity.Labels{"istio.io/dataplane-mode": "ambient"}
	cilium := identity.Labels{"io.cilium/mtls-enabled": "true"}
	optOut := identity.Labels{"istio.io/dataplane-mode": "none"}
	for _, tt := range []struct {
		name           string
		pod, namespace identity.Labels
		want           bool
	}{
		{"no label", nil, nil, false},
		{"Istio's namespace", nil, istio, true},
		{"Istio's pod", istio, nil, true},
		{"a pod that opts out of Istio", optOut, istio, false},
		{"a pod with a sidecar", identity.Labels{"security.istio.io/tlsMode": "istio"}, istio, false},
		{"Cilium's namespace", optOut, cilium, true},
		{"Cilium's label on a pod", cilium, nil, false},
	} {
		if got := InAmbientMesh(tt.pod, tt.namespace); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
