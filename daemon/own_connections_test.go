package daemon

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

var loopbacks = []netip.Addr{mustAddr("127.0.0.1"), netip.IPv6Loopback()}

// TestClosedNodeSparesOwnConnections closes the node, and restarts the daemon, while a workload talks to itself.
func TestClosedNodeSparesOwnConnections(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d, host, db := n.start(), n.asPod(), n.pod("db-1")
	d.add(db)
	db.serve(5432)
	d.isolate("db", nodeRule)
	host.awaitPath(db.addrs(), 5432)
	own, revoked := db.keepOpen(append(db.addrs(), loopbacks...), 5432), host.dialEach(db.addrs()[:1], 5432)[0]

	d.isolate("db", closesNode, nodeRule)
	eventually(t, "the end of the node's connection", func() error {
		if echoByte(revoked, silence()) == nil {
			return errors.New("it continues")
		}
		return nil
	})
	own()

	d.stop()
	d = n.start()
	d.isolate("db", closesNode) // it returns after the rules are written and the connections are checked
	own()

	flows, err := d.client.Flows(ctx, api.FlowQuery{})
	n.must(err)
	for _, f := range flows {
		if a, _ := netip.ParseAddr(f.ClientIP); a.IsLoopback() {
			t.Errorf("got the flow %+v, want none for a workload's traffic with itself", f)
		}
	}
}
