package policycmd

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestOutsideHosts(t *testing.T) {
	permissions := []api.Permission{
		{Direction: "ingress", Peer: "world", Ports: "TCP/80"},
		{Direction: "ingress", Peer: "anyone", Ports: "everything"},
		{Direction: "egress", Peer: "world", Except: []string{"192.0.2.0/24"}, Ports: "TCP/443"},
		{Direction: "egress", Peer: "192.0.2.0/24", Ports: "TCP/22"},
		{Direction: "egress", Peer: "*.pay.example", Ports: "TCP/80"},
		{Direction: "egress", Peer: "*.pay.example", Ports: "TCP/81"},
		{Direction: "egress", Peer: "shop/db.v2", Ports: "TCP/5432"},
		{Direction: "egress", Peer: "future pods with app.kubernetes.io=db in shop", Ports: "TCP/5432"},
		{Direction: "egress", Peer: "dns", Ports: "UDP/53"},
	}
	for d, want := range map[policy.Direction]string{
		policy.Ingress: "any address (everything)",
		policy.Egress:  "any address except 192.0.2.0/24 (TCP/443), 192.0.2.0/24 (TCP/22), *.pay.example (TCP/80, TCP/81)",
	} {
		if got := hostsText(outsideHosts(permissions, d)); got != want {
			t.Errorf("%s: got %q, want %q", d, got, want)
		}
	}
}
