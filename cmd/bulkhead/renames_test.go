package main

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// The monitor was started with "docker run", so its policy names no project.
const monitoredShop = `
{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: shop-db, namespace: default}, spec: {
  podSelector: {matchLabels: {com.docker.compose.project: shop, com.docker.compose.service: db}},
  ingress: [{from: [{podSelector: {matchLabels: {app: monitor}}}], ports: [{port: 80}]}]}}
---
{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: monitor, namespace: default}, spec: {
  podSelector: {matchLabels: {app: monitor}}, policyTypes: [Egress],
  egress: [{to: [{podSelector: {matchLabels: {com.docker.compose.project: shop, com.docker.compose.service: db}}}], ports: [{port: 80}]}]}}
`

func TestPoliciesFollowARename(t *testing.T) {
	for _, names := range [][]string{{"shop", "store", "market"}, {"shop/db", "shop/sql"}} {
		h := newLiveHost(t, true)
		h.node.Index.Upsert(identity.Workload{
			ID: "monitor", Namespace: "default", Name: "monitor", Service: identity.Service{Namespace: "default", Name: "monitor"},
			Addrs: []netip.Addr{netip.MustParseAddr("10.88.9.9")}, Labels: identity.Labels{"app": "monitor"},
			Local: true, Source: identity.SourceCNI, Since: time.Now(),
		})
		h.start("blog/web")
		h.start("shop/db")
		h.write("shop.yaml", monitoredShop)
		h.must("policy apply -f DIR/shop.yaml --mode alert")

		db := "shop/db"
		for i, to := range names[1:] {
			h.stop(db)
			db = strings.Replace(db, names[i], to, 1)
			h.start(db)

			h.must(strings.Join(command.CarryPolicies(names[i], to).Args(), " "))
			h.must("explain monitor " + db + " 80")
			h.expect("explain blog/web "+db+" 80", 3)
			h.expect("mode "+db, 0, "enforce")
			h.expect("mode monitor", 0, "alert")
		}
		h.expect("policy apply --map a=b -f DIR/shop.yaml", 2, "takes no -f")
	}
}
