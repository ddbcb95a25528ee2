package permit

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// "node" in a policy is the workload's own. On hosts, the workloads of another node see this one as an outside address.
func TestEndOfNode(t *testing.T) {
	ix := identity.NewIndex("n1")
	here := netip.MustParseAddr("192.0.2.1")
	ix.SetNode([]netip.Addr{here})

	for kind, want := range map[identity.PeerKind]string{identity.World: "192.0.2.1", identity.Node: "node"} {
		if got := EndOf(ix.View(), identity.Peer{Kind: kind, Addr: here}, 0, nil); got.String() != want {
			t.Errorf("%s: got %s, want %s", kind, got, want)
		}
	}
}

// An outside client that is the evaluating node gets a rule at a workload of another node.
func TestAllowThisNodeElsewhere(t *testing.T) {
	ix := identity.NewIndex("n1")
	here := netip.MustParseAddr("192.0.2.1")
	ix.SetNode([]netip.Addr{here})
	db := modeltest.Workload("shop/a")
	db.Node, db.Local, db.Source = "n2", false, identity.SourceGossip
	ix.Upsert(db)
	set := modeltest.Set(t, "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: p, namespace: shop}\nspec: {podSelector: {}}\n")

	w := New(Options{View: ix.View(), Set: set})
	c := policy.Connection{Client: identity.Peer{Addr: here}, Server: ix.View().Peer(db.Addrs[0]), Protocol: identity.TCP, Port: 80}
	err := w.Allow(CallsOf(ix.View(), c)...)
	if got := w.Result().Evaluate(ix.View(), c).Verdict; err != nil || got != policy.Allow {
		t.Errorf("got %v, %v, want allow", got, err)
	}
}
