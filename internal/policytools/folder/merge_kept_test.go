package folder

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestKeptRuleIsNotWrittenTwice(t *testing.T) {
	const base = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {}
  ingress:
  - ports: [{protocol: TCP, port: 80}]
`
	mine := base + "  - ports: [{port: 22}] # for the bastion\n"
	fresh := base + "  - ports: [{protocol: TCP, port: 443}]\n  # Kept.\n  - ports: [{protocol: TCP, port: 22}]\n"
	key := policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "db"}
	got := string(merge([]byte(base), []byte(mine), []byte(fresh), &key))
	if !strings.HasPrefix(got, mine) || strings.Count(got, "port: 22") != 1 || !strings.Contains(got, "port: 443") {
		t.Errorf("got:\n%s\nwant the manual version and a rule for port 443", got)
	}
}
