package engines

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

func TestFind(t *testing.T) {
	for _, test := range []struct{ setup, want string }{
		{"iptables-nft -N KUBE-FORWARD; iptables-legacy -N KUBE-FORWARD", ""},
		{"iptables-nft -N KUBE-POD-FW-A; iptables-nft -N KUBE-POD-FW-B", "kube-router"},
		{"iptables-legacy -N KUBE-POD-FW-A", "kube-router"},
		{"nft add table inet kindnet-network-policies; nft add chain inet kindnet-network-policies postrouting", "kindnet"},
		{"nft add table ip kube-router-filter-ipv4; nft add chain ip kube-router-filter-ipv4 KUBE-POD-FW-A", "kube-router"},
		{"nft add table inet kube-network-policies; nft add chain inet kube-network-policies postrouting", "kube-network-policies"},
		{"iptables-nft -N cali-FORWARD", "Calico"},
		{"iptables-legacy -N cali-to-wl-dispatch", "Calico"}, // its eBPF data plane
		{"nft add table ip calico; nft add chain ip calico filter-FORWARD", "Calico"},
		{"ip link add cilium_host type veth peer name cilium_net", "Cilium"},
	} {
		path := kerneltest.Namespace(t)
		kerneltest.In(t, path, "sh", "-ec", test.setup)
		var names []string
		err := netns.Enter(path, func() error {
			list, err := Find()
			for _, e := range list {
				names = append(names, e.Name)
			}
			return err
		})
		if got := strings.Join(names, " "); err != nil || got != test.want {
			t.Errorf("after %s: %q, %v; want %q", test.setup, got, err, test.want)
		}
	}
}
