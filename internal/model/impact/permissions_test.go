package impact

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
)

func TestDualStackNodesChangeAsOne(t *testing.T) {
	ix := identity.NewIndex("n1")
	for _, n := range []string{"1", "2"} {
		addrs := []netip.Addr{netip.MustParseAddr("192.0.2." + n), netip.MustParseAddr("2001:db8:1::" + n)}
		ix.SetNodeInfo("n"+n, &identity.NodeInfo{Addrs: addrs})
	}
	w := modeltest.Workload("shop/a")
	w.Addrs = append(w.Addrs, netip.MustParseAddr("fd00::2"))
	ix.Upsert(w)
	closed := modeltest.Set(t, "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: a, namespace: shop}\n"+
		"spec: {podSelector: {matchLabels: {app: a}}}\n")

	var got []string
	for _, c := range Between(ix.View(), closed, modeltest.Set(t), time.Now()).Changes {
		got = append(got, c.Peer+": "+c.Gains)
	}
	if want := []string{"every pod: everything", "other nodes: everything", "world: everything"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
