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
