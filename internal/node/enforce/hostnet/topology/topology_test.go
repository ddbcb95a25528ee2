package topology

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

func TestRead(t *testing.T) {
	roottest.Need(t)
	const eth0 = 77
	runtime := map[int][]netip.Addr{eth0: {netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("2001:db8::2")}}
	for i, tt := range []struct {
		name, script       string
		internal, bypassed bool
	}{
		{"ordinary", "true", false, false},
		{"IPv6 disabled", "ip -6 addr flush dev eth0", false, false},
		{"being removed", "ip link set eth0 down; ip addr flush dev eth0", false, false},
		{"stack in user space", "ip -4 addr flush dev eth0", false, true},
		{"traffic control", "tc qdisc add dev eth0 ingress", false, true},
		{"own bridge", "ip link add br0 type bridge", true, false},
		{"tunnel", "ip link add tunnel type vxlan id 1 dev eth0 dstport 4789", true, false},
		{"bridge port", "ip link add br0 type bridge; ip link set eth0 master br0", true, true},
		{"stacked device", "ip link add child link eth0 type macvlan", true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			name := fmt.Sprintf("bhtopology%d-%d", os.Getpid(), i)
			ip := func(args ...string) {
				if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
					t.Fatalf("ip %v: %v: %s", args, err, out)
				}
			}
			for _, ns := range []string{name, name + "-peer"} {
				ip("netns", "add", ns)
				t.Cleanup(func() { ip("netns", "del", ns) })
			}
			ip("netns", "exec", name, "sh", "-ec", fmt.Sprintf("ip link add eth0 index %d up type veth peer netns %s-peer;"+
				"ip addr add 192.0.2.2/24 dev eth0; ip addr add 2001:db8::2/64 dev eth0; %s", eth0, name, tt.script))
			ns, err := netns.Open("/run/netns/" + name)
			if err != nil {
				t.Fatal(err)
			}
			defer ns.Close()
			got, err := Read(ns, runtime)
			if err != nil || got.Internal != tt.internal || slices.Contains(got.Bypassed, eth0) != tt.bypassed || !slices.Equal(got.External, []int{eth0}) {
				t.Errorf("got %+v, %v; want internal = %v, bypassed = %v", got, err, tt.internal, tt.bypassed)
			}
		})
	}
}
