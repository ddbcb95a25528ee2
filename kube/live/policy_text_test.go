package live

import (
	"encoding/json"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestPolicyTextIsThatOfTheLibrary(t *testing.T) {
	const head = `{"apiVersion": "bulkhead.dev/v1alpha1", "kind": "AddressGroup", "metadata": {"name": "feed"}, `
	for i, rest := range []string{
		`"spec": {"cidrs": ["192.0.2.0/24", "192.0.2.1/24", "::/0", "::1/128", "2001:DB8::/32", "1:2:3:4:5:6:7:8/128", "::ffff:192.0.2.0/120"]}}`,
		`"spec": {"cidrs": ["192.0.2.0/24", "true", "a: b"]}}`,
		`"spec": {"cidrs": ["192.0.2.0/24", null]}}`,
		`"spec": {"cidrs": []}}`,
		`"spec": {"CIDRs": ["192.0.2.0/24"]}}`,
		`"spec": {"cidrs": ["192.0.2.0/24"], "later": ["x"]}}`,
		`"spec": {"cidrs": ["192.0.2.0/24"]}, "unknown": 1}`,
		`"spec": {"cidrs": ["192.0.2.0/24\",\"192.0.2.1/32"]}}`,
		`"spec": null}`,
	} {
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(marshal(json.RawMessage(head+rest)), &fields); err != nil { // compact, as from a server
			t.Fatal(err)
		}
		doc := newPolicyDocument(fields)
		if direct := doc.cidrs != ""; direct != (i == 0) {
			t.Errorf("%s: written directly: %v", rest, direct)
		}
		if got, want := doc.data(), marshal(fields); string(got) != string(want) {
			t.Errorf("got the data %s, want %s", got, want)
		}
		want, err := yaml.JSONToYAML([]byte(head + rest))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := doc.text(); err != nil || got != string(want) {
			t.Errorf("%s: got %v\n%s\nwant\n%s", rest, err, got, want)
		}
	}
}
