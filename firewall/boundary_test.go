package firewall

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestGuestStoppedBetweenDaemons checks that the table of a virtual machine is deleted if the machine stopped while no
// daemon was running.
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

// TestSourceNATIsDetected checks that source NAT moves the rules to the boundary, unless it is for Docker's DNS server.
func TestSourceNATIsDetected(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	for rule, want := range map[string]bool{"": false, "ip saddr 127.0.0.11 udp sport 4000 snat to :53;": false, "masquerade;": true} {
		w := node.workload(t)
		w.apply(t, policy.Learn, policy.Sides{})
		kerneltest.Load(t, w.path, "table ip nat { chain post { type nat hook postrouting priority 100; "+rule+" }; }\n")
		if got, err := w.ns.Redirects(); err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", rule, got, err, want)
		}
	}
}

// TestGuestResponsesAcrossEnforce checks that a virtual machine may respond to a UDP request that arrived before its
// egress was isolated.
func TestGuestResponsesAcrossEnforce(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	server.ifc.Machine = true
	server.apply(t, policy.Learn, policy.Sides{})
	// As with a virtual machine, the workload's own table does not see the request.
	kerneltest.Load(t, server.path, "table inet guest { chain pre { type filter hook prerouting priority 0; udp dport 5000 counter drop; }; }\n")
	kerneltest.Send(t, client.path, netip.AddrPortFrom(server.v4, 5000).String(), 1)
	wait.Text(t, "the request arrives", "packets 1", func() string {
		return kerneltest.In(t, server.path, "nft", "list", "table", "inet", "guest")
	})
	server.apply(t, policy.Enforce, egress())
	if got := kerneltest.In(t, node.path, "nft", "list", "set", "netdev", GuardPrefix+server.ifc.Host, "served4"); !strings.Contains(got, ". 5000") {
		t.Errorf("the guard has no record of the request:\n%s", got)
	}
}

// TestAcceptedSetFull checks that a full set of accepted connections does not change the verdicts on new connections.
func TestAcceptedSetFull(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	friend, stranger, server := node.workload(t), node.workload(t), node.workload(t)
	server.serve(t, 80, 0)
	server.ifc.Machine = true
	server.apply(t, policy.Enforce, ingress(allows(friend)...))
	table := ruleset.FindTable(server.ns.have, &Table{Place: AtNode, Family: FamilyNetdev, Name: GuardPrefix + server.ifc.Host + ruleset.MachineSuffix})
	fill := Change{Op: AddElements, Table: table, Name: "accepted4", Set: table.Set("accepted4")}
	for port := range fill.Set.Size {
		fill.Elements = append(fill.Elements, ruleset.Access{Peer: netip.MustParseAddr("192.0.2.1"), Proto: identity.TCP, Port: uint16(port)}.Element())
	}
	if err := server.ns.commit([]Change{fill}); err != nil {
		t.Fatal(err)
	}
	for client, want := range map[*testWorkload]bool{friend: true, stranger: false} {
		if got := client.talks("tcp", netip.AddrPortFrom(server.v4, 80), kerneltest.Patience(want)); got != want {
			t.Errorf("%s connects: %v, want %v", client.v4, got, want)
		}
	}
}
