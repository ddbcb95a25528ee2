package policy_test

import (
	"fmt"
	"log"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func ExampleSet_Evaluate() {
	list, err := policy.Parse("db.yaml", []byte(`
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress:
  - from: [{podSelector: {matchLabels: {app: web}}}]
    ports: [{port: 5432}]
`))
	if err != nil {
		log.Fatal(err)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		log.Fatal(err)
	}

	web, db := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	index := identity.NewIndex("node1")
	for name, addr := range map[string]netip.Addr{"web": web, "db": db} {
		index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Labels: identity.Labels{"app": name},
			Addrs: []netip.Addr{addr}, Source: identity.SourceInventory})
	}
	view := index.View()

	for _, port := range []uint16{5432, 22} {
		c := policy.Connection{Client: view.Peer(web), Server: view.Peer(db), Protocol: identity.TCP, Port: port}
		fmt.Println(port, set.Evaluate(view, c).Verdict)
	}
	// Output:
	// 5432 allow
	// 22 deny
}
