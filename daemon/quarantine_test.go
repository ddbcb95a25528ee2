package daemon

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestQuarantineOnlySubtracts sends packets between a quarantined workload and its node. A policy closes the node, or
// else the configuration does.
func TestQuarantineOnlySubtracts(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ config, field, mode string }{
		"policy":        {field: closesNode, mode: "enforce"},
		"configuration": {config: closesNode, mode: "enforce"},
		"alert":         {config: closesNode, mode: "alert"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			d := n.start(tt.config, "responses: [{kinds: [denied], do: quarantine, for: 1h, severity: low, services: [shop/web]}]")
			host, web, db := n.asPod(), n.pod("web-1"), n.pod("db-1")
			node := []netip.Addr{n.v4(1), n.v6(1)}
			request := web.request("ADD")
			request.Resolvers = []string{node[0].String()}
			d.cni(request)
			d.add(db)
			host.serve(22)
			host.serve(53)
			db.serve(5432)
			web.serve(8080)
			web.serve(9100)
			d.isolate("web", tt.field, nodeRule, egressTo("db", 5432))
			d.mode("shop/web", tt.mode)
			web.awaitPath(db.addrs(), 5432)
			web.wantPath(node[:1], 53, true)
			host.awaitPath(web.addrs(), 9100)
			probes, sidecar := host.keepOpen(web.addrs(), 9100), web.keepOpen(loopbacks, 8080)

			if err := web.knock(node[0], 22); (err == nil) != (tt.mode == "alert") {
				t.Fatalf("the call that causes the quarantine: got %v in mode %s", err, tt.mode)
			}
			d.responded("shop/web", "shop/web-1 is in quarantine")
			eventually(t, "web is cut off", func() error {
				if web.knock(db.v4, 5432) == nil {
					return errors.New("it reaches db")
				}
				return nil
			})

			web.wantPath(node, 22, false)
			web.wantPath(node[:1], 53, false)
			host.wantPath(web.addrs(), 8080, false)
			host.wantPath(web.addrs(), 9100, true)
			db.wantPath(web.addrs(), 9100, false)
			probes()
			sidecar()

			x, err := d.client.Explain(ctx, api.ExplainRequest{Client: "shop/web", Server: "node", Protocol: "TCP", Port: 22})
			n.must(err)
			if got := [3]string{x.Verdict, d.verdictFromNode(web, 8080), d.verdictFromNode(web, 9100)}; got != [3]string{"deny", "deny", "allow"} {
				t.Errorf("explain gives %v, want the verdicts of the packets", got)
			}
		})
	}
}
