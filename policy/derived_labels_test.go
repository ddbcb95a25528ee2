package policy_test

import (
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const derivedManifests = `
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Pod, metadata: {name: db, namespace: shop, labels: {app: db}}}
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: backup, namespace: shop}
  spec: {jobTemplate: {spec: {template: {spec: {serviceAccountName: archivist}}}}}
- apiVersion: v1
  kind: Pod
  metadata: {name: copy, namespace: shop, labels: {bulkhead.dev/service: backup, bulkhead.dev/service-account: archivist}}
`

// Native policies see derived labels and ignore a pod's imitation. A NetworkPolicy sees only the pod's own labels. The
// compiled rules agree.
func TestDerivedLabels(t *testing.T) {
	inventory, err := kube.ParseManifests("shop.yaml", []byte(derivedManifests))
	if err != nil {
		t.Fatal(err)
	}
	view, err := inventory.View()
	if err != nil {
		t.Fatal(err)
	}
	const native, plain = "bulkhead.dev/v1alpha1, kind: Policy", "networking.k8s.io/v1, kind: NetworkPolicy"
	for _, c := range []struct{ kind, labels, admitted string }{
		{native, "bulkhead.dev/service: backup", "backup-0"},
		{native, "bulkhead.dev/service-account: archivist", "backup-0"},
		{native, "bulkhead.dev/service-account: default", "copy"},
		{plain, "bulkhead.dev/service: backup", "copy"},
		{plain, "bulkhead.dev/service-account: archivist", "copy"},
	} {
		list, err := policy.Parse("p.yaml", fmt.Appendf(nil, `{apiVersion: %s, metadata: {name: db, namespace: shop},
			spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {%s}}}]}]}}`, c.kind, c.labels))
		if err != nil {
			t.Fatal(err)
		}
		set, err := policy.NewSet(list...)
		if err != nil {
			t.Fatal(err)
		}
		db := view.Find("shop", "db")
		for _, name := range []string{"backup-0", "copy"} {
			client := view.Find("shop", name).Addrs[0]
			call := policy.Connection{Client: view.Peer(client), Server: view.Peer(db.Addrs[0]), Protocol: identity.TCP, Port: 5432}
			if got := set.Evaluate(view, call).Verdict == policy.Allow; got != (name == c.admitted) {
				t.Errorf("%s with %s admits %s: %v", c.kind, c.labels, name, got)
			}
			compiled := false
			for e := range set.Entries(view, db).Ingress.Entries.All() {
				compiled = compiled || e.Peer.Contains(client)
			}
			if compiled != (name == c.admitted) {
				t.Errorf("%s with %s has an entry for %s: %v", c.kind, c.labels, name, compiled)
			}
		}
	}
}
