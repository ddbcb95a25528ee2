package policytext

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func document(metadata string) string {
	metadata = strings.ReplaceAll(metadata, "KEY", policy.WorkloadModeAnnotation)
	return "# comment\napiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata:" + metadata + "\nspec: {podSelector: {}}\n"
}

func TestSetModeChangesOnlyTheMode(t *testing.T) {
	db := policy.Key{Kind: policy.KindPolicy, Namespace: "default", Name: "db"}
	const block = "\n  name: db\n  annotations:"
	other := document(" {name: db, namespace: other}") + "---\n"
	for _, c := range []struct{ before, after string }{
		{"\n  name: db", block + " {KEY: enforce}"},
		{block + "\n    KEY: alert", block + "\n    KEY: enforce"},
		{block + "\n    a: b", block + "\n    a: b\n    KEY: enforce"},
	} {
		for _, newline := range []string{"\n", "\r\n"} {
			file := func(metadata string) string { return strings.ReplaceAll(other+document(metadata), "\n", newline) }
			if got, err := SetMode(file(c.before), db, policy.Enforce); got != file(c.after) {
				t.Errorf("got %q, %v\nwant %q", got, err, file(c.after))
			}
		}
	}
}
