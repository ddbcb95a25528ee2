package firewall

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A container may start before its rules for IPv6 are written. Until then only its own loopback has IPv6.
func TestIPv6IsFilteredBeforeItsRules(t *testing.T) {
	for _, guarded := range []bool{true, false} {
		node := newTestNode(t)
		w, stranger := node.workload(t), node.workload(t)
		w.serve(t, 80, 53)
		stranger.serve(t, 80, 53)
		if !guarded {
			w.unguarded()
		}
		wantTraffic(t, "without rules", stranger, w, true) // neighbor discovery is no obstacle from now on

		spec := w.spec(policy.Enforce, both(egress(), ingress()))
		spec.IPv6Later = true
		if _, err := w.open(t).Apply(Compile(spec)); err != nil {
			t.Fatal(err)
		}
		wantTraffic(t, "ingress", stranger, w, false)
		wantTraffic(t, "egress", w, stranger, false)
		if !w.talks("tcp", netip.MustParseAddrPort("[::1]:80"), kerneltest.Patience(true)) {
			t.Errorf("guarded: %t; the workload cannot reach itself", guarded)
		}
	}
}
