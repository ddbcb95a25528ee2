package daemon

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/kernelprofile"
)

// knockFrom opens a connection from the node with a source address.
func (n *node) knockFrom(source, to netip.Addr, port uint16, deadline time.Time) error {
	return in(n.ns, func() error {
		d := net.Dialer{Deadline: deadline, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))}
		c, err := d.Dial("tcp", netip.AddrPortFrom(to, port).String())
		if err == nil {
			c.Close()
		}
		return err
	})
}

// dbPolicy returns an ingress policy for a container of Docker.
func dbPolicy(fields string) api.File {
	return api.File{Name: "db.yaml", Data: "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db, namespace: default}\n" +
		"spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], " + fields + "}\n"}
}

// publishDB starts a container of Docker whose port 5432 is published as 15432, and enforces a policy with some fields.
func (p *process) publishDB(db *pod, fields string) {
	p.n.t.Helper()
	p.cni(db.dockerRequest(`"5432/tcp":[{"HostPort":"15432"}]`))
	p.apply("", dbPolicy(fields))
	p.mode("default/db", "enforce")
}

// The kernels of GKE and AKS cannot tell a rule whether an address is the node's.
func TestClosedNodeOnManagedKernels(t *testing.T) {
	for _, kernel := range []string{"cos", "azure-linux"} {
		t.Run(kernel, func(t *testing.T) {
			t.Setenv(kernelprofile.Variable, kernelprofile.Without(kernel))
			n := newNode(t)
			d, host := n.start(), n.asPod()
			db, web, bad := n.routed("db-1"), n.routed("web-1"), n.routed("bad-1")
			d.cni(web.dockerRequest(""))
			d.cni(bad.dockerRequest(""))
			db.serve(5432)
			db.serve(9000)
			db.serve(9100)
			host.serve(15432) // in place of the proxy
			d.publishDB(db, closesNode+", ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: 5432}]}, "+
				"{from: [{network: node}], ports: [{port: 9100}]}]")
			d.awaitEnforced(db)
			n.must(web.reaches(n.v4(1), 15432))
			n.must(bad.isDenied(n.v4(1), 15432))

			// The node gets another address, and masquerades its clients on loopback, as for a host port.
			later, loopback := mustAddr("192.0.2.77"), mustAddr("127.0.0.2")
			host.sh("ip addr add " + later.String() + " dev lo; sysctl -qw net.ipv4.conf.all.route_localnet=1")
			host.sh("nft 'table ip hostports { chain post { type nat hook postrouting priority srcnat; " +
				"ip saddr 127.0.0.0/8 oif != lo masquerade; }; }'")
			wantClosed := func(when string) {
				t.Helper()
				for _, source := range []netip.Addr{n.v4(1), later, loopback} {
					eventually(t, fmt.Sprintf("%s, the allowed call from %s", when, source), func() error {
						return n.knockFrom(source, db.v4, 9100, time.Now().Add(time.Second))
					})
					if n.knockFrom(source, db.v4, 9000, silence()) == nil {
						t.Errorf("%s: the node reaches a closed port from %s", when, source)
					}
				}
			}
			wantClosed("at first")
			d.kill()
			wantClosed("without a daemon")
			n.start()
			wantClosed("after a restart")
		})
	}
}

func TestRefusedTableIsUnconfirmed(t *testing.T) {
	t.Setenv(kernelprofile.Variable, "ct")
	n := newNode(t)
	d := n.start()
	db, web := n.pod("db-1"), n.pod("web-1")
	d.add(web)
	d.isolate("web", "egress: []")
	d.awaitEnforced(web)

	d.publishDB(db, "ingress: []")
	w, err := d.workload(db.id)
	n.must(err)
	if p := w.Protection; p.Status != api.ProtectionUnconfirmed || !strings.Contains(p.Reason, "published ports") {
		t.Errorf("got %+v, want unconfirmed because of the table for published ports", p)
	}
	d.awaitEnforced(web)

	// No output calls a change active, and the node cannot be closed.
	if r := d.apply("", dbPolicy(closesNode+", ingress: []")); r.Workloads != 1 {
		t.Errorf("the change is active in %d workloads, want only in web", r.Workloads)
	}
	s, err := d.client.Status(ctx)
	n.must(err)
	if len(s.Degraded) != 1 || s.Degraded[0].ID != db.id || !strings.Contains(s.Degraded[0].Error, "refused a table") {
		t.Errorf("degraded workloads: %+v", s.Degraded)
	}
	patch, err := d.client.Patch(ctx, api.PatchRequest{CloseNode: []string{"shop/web"}})
	n.must(err)
	if len(patch.NodeClosings) != 1 || !strings.Contains(patch.NodeClosings[0].Obstacle, "CONFIG_NFT_CT") {
		t.Errorf("closings of the node: %+v", patch.NodeClosings)
	}
}
