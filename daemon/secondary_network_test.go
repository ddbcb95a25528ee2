package daemon

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestSecondaryNetworks gives pods two interfaces that their ADD does not list, as Multus does. Policy applies to the
// one that is not exempt and to the pod network, even if that is named too. Neither interface is tampering.
func TestSecondaryNetworks(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce", "exemptInterfaces: [net1, eth0]")
	cart, bad := n.pod("cart-1"), n.pod("bad-1")
	for name, network := range map[string]string{"net1": "198.51.100.", "net2": "203.0.113."} {
		n.in(n.name, "ip", "link", "add", "to-"+name, "up", "type", "veth", "peer", "name", "far-"+name)
		n.up("far-" + name)
		for host, p := range map[string]*pod{"1": cart, "2": bad} {
			n.in(n.name, "ip", "link", "add", name, "link", "to-"+name, "netns", p.nsName, "type", "macvlan", "mode", "bridge")
			n.in(p.nsName, "ip", "addr", "add", network+host+"/24", "dev", name)
			n.in(p.nsName, "ip", "link", "set", name, "up")
		}
	}
	d.add(cart, bad)
	cart.serve(8080)
	d.awaitRules(cart, "net2")
	d.awaitRules(bad, "net2")
	exempt, filtered := []netip.Addr{mustAddr("198.51.100.1")}, []netip.Addr{mustAddr("203.0.113.1"), cart.v4}
	bad.awaitPath(append(filtered, exempt...), 8080)

	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	bad.awaitPath(exempt, 8080)
	bad.wantPath(filtered, 8080, false)
	if all := d.alertsOf(alert.Tamper); len(all) > 0 {
		t.Errorf("interfaces that the runtime made: %+v", all)
	}
}
