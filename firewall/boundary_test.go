package firewall

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestGuestStoppedBetweenDaemons: the rules for a guest do not outlive it with an old policy.
func TestGuestStoppedBetweenDaemons(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	server.serve(t, 80, 0)
	server.ifc.Machine = true
	server.apply(t, policy.Enforce, ingress())
	server.close(t)
	server.ifc.Machine = false
	server.open(t)
	server.apply(t, policy.Learn, policy.Sides{})
	if !client.talks("tcp", netip.AddrPortFrom(server.v4, 80), kerneltest.Patience(true)) {
		t.Error("the old rules still deny")
	}
}
