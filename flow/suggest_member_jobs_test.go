package flow

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestJobsOfMembers(t *testing.T) {
	const member, web, join, foreignJob, pooler = 10, 20, 30, 31, 32
	h := newShopTraffic()
	h.owned(member, "Cluster", "db", "pg.example/cluster=db pg.example/podRole=instance", 5432)
	h.owned(web, "", "web", "app=web")
	h.tcp(web, podAddr(member), 5432)
	edges := replay(t, h.log, Limits{}).Edges()
	edges = append(edges, Edge{Key: Key{edges[0].Server, apiServer, identity.TCP, 6443}, AtClient: Tally{Allowed: 1}})
	open := generate(t, edges, h.view, Options{})
	closed := "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: deny, namespace: shop}\n" +
		"spec: {podSelector: {}, policyTypes: [Ingress, Egress]}\n---\n" + open
	if _, jobs, _ := strings.Cut(open, "name: db.member-jobs"); !strings.Contains(jobs, "apiServer") {
		t.Errorf("want a rule from the Jobs to the API server, got:\n%s", open)
	}

	h.owned(join, "", "db-join", "pg.example/cluster=db job-name=db-2-join")
	h.owned(foreignJob, "", "other-join", "pg.example/cluster=other job-name=other-2-join")
	h.owned(pooler, "", "pooler", "pg.example/cluster=db pg.example/podRole=pooler")
	peer := func(addr string) identity.Peer { return h.view.Peer(netip.MustParseAddr(addr)) }
	for _, tt := range []struct {
		policies string
		client   int
		server   string
		port     uint16
		want     policy.Verdict
	}{
		{closed, join, podAddr(member), 5432, policy.Allow},
		{closed, join, podAddr(member), 22, policy.Deny},
		{closed, foreignJob, podAddr(member), 5432, policy.Deny},
		{closed, pooler, podAddr(member), 5432, policy.Deny},
		{closed, join, "198.51.100.7", 443, policy.Deny},
		{open, join, "198.51.100.7", 443, policy.Allow},
	} {
		c := policy.Connection{Client: peer(podAddr(tt.client)), Server: peer(tt.server), Protocol: identity.TCP, Port: tt.port}
		if got := parse(t, tt.policies).Evaluate(h.view, c).Verdict; got != tt.want {
			t.Errorf("%d to %s:%d: got %s, want %s under\n%s", tt.client, tt.server, tt.port, got, tt.want, tt.policies)
		}
	}
}
