package query_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var allowServices = []string{"shop/a", "shop/b", "shop/c", "bank/a", "bank/d"}

func allowWorkload(i int) identity.Workload {
	s, _ := identity.ParseService(allowServices[i])
	return identity.Workload{ID: s.String(), Namespace: s.Namespace, Name: s.Name + "-1", Service: s, Local: true, Source: identity.SourceCNI,
		Labels: identity.Labels{"app": s.Name, "tier": fmt.Sprint("t", i%2)}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 9, 0, byte(1 + i)})}}
}

func randomPolicy(r *rand.Rand, name int) api.File {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	selector := func() string {
		return pick("{}", "{matchLabels: {app: a}}", "{matchLabels: {app: b}}", "{matchLabels: {tier: t0}}")
	}
	kind := pick("networking.k8s.io/v1\nkind: NetworkPolicy", "bulkhead.dev/v1alpha1\nkind: Policy")
	rule := pick("[Ingress]\n  ingress:\n  - from", "[Egress]\n  egress:\n  - to", "[Ingress, Egress]\n  egress:\n  - to")
	return api.File{Name: fmt.Sprint(name, ".yaml"), Data: fmt.Sprintf(
		"apiVersion: %s\nmetadata: {name: p%d, namespace: %s}\nspec:\n  podSelector: %s\n  policyTypes: %s: [{podSelector: %s}]\n    ports: [{port: 80}]\n",
		kind, name, pick("shop", "bank"), selector(), rule, selector())}
}

type pair struct {
	client, server int
	port           uint16
}

// deniedPairs starts every workload and returns the connections that policy denies.
func deniedPairs(n *node.Node) (denied []pair) {
	for i := range allowServices {
		n.Index.Upsert(allowWorkload(i))
	}
	view := n.Index.View()
	for c, client := range allowServices {
		for s, server := range allowServices {
			for _, port := range []uint16{80, 81} {
				conn := policy.Connection{Client: resolve.PodPeer(view.Workload(client)), Server: resolve.PodPeer(view.Workload(server)), Protocol: identity.TCP, Port: port}
				if c != s && n.Desired.Snapshot().Policies.Set.Evaluate(view, conn).Verdict != policy.Allow {
					denied = append(denied, pair{c, s, port})
				}
			}
		}
	}
	return denied
}

// TestAllowOpensExactlyTheConnection verifies for random policies that `alerts allow` opens the connection of the alert
// and no other, also when some services have no running workload.
func TestAllowOpensExactlyTheConnection(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 31))
	for round := range 60 {
		now := time.Now()
		n := nodetest.New(t, t.TempDir(), &now)
		n.Alerts.List.Now = func() time.Time { return now }
		files := []api.File{randomPolicy(r, 0), randomPolicy(r, 1), randomPolicy(r, 2)}
		if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Files: files}); err != nil {
			t.Fatal(err)
		}
		before := deniedPairs(n)
		if len(before) == 0 {
			continue
		}
		p := before[r.IntN(len(before))]
		n.Alerts.Send(alert.Alert{Kind: alert.DeniedBy, Severity: alert.Medium, First: now, Last: now, Protocol: identity.TCP, Port: p.port,
			Client: alert.Party{Service: allowServices[p.client]}, Server: alert.Party{Service: allowServices[p.server]}})
		n.Alerts.Work()
		for _, id := range allowServices {
			if r.IntN(3) == 0 {
				n.Index.Withdraw(id, identity.SourceCNI)
			}
		}
		change, err := n.Query.AlertChange(t.Context(), api.AlertChangeRequest{ID: n.Alerts.List.Flush()[0].ID, Allow: true})
		if err == nil {
			_, err = n.Query.Apply(t.Context(), api.ApplyRequest{Files: change.Files})
		}
		want := slices.DeleteFunc(before, func(x pair) bool { return x == p })
		if got := deniedPairs(n); err != nil || !slices.Equal(got, want) {
			t.Fatalf("round %d, allowing %v: %v\ndenied %v\nwant   %v\npolicies %v\nchange %+v", round, p, err, got, want, files, change)
		}
	}
}
