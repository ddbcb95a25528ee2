package policytext

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const head = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db}\n"

var dbKey = policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "db"}

func addPort(p *policy.Policy) {
	rule := policy.Rule{Ports: []policy.Port{policy.PortNumber(identity.TCP, 9)}}
	SetRules(p, policy.Egress, append(p.Spec.Egress, rule))
}

func removeFirst(p *policy.Policy) {
	SetRules(p, policy.Egress, Minus(p.Spec.Egress, Parts(p.Spec.Egress...)[:1]))
}

var layouts = []struct {
	name       string
	change     func(*policy.Policy)
	have, want string
}{
	{
		"indentation and comments stay", addPort,
		"spec:\n    podSelector: {}  # all\n\n    egress:\n        # why\n        -   ports:\n            -   port: 1\n    # last\n    priority: 5\n",
		"spec:\n    podSelector: {}  # all\n\n    egress:\n        # why\n        -   ports:\n            -   port: 1\n" +
			"        - ports: [{protocol: TCP, port: 9}]\n    # last\n    priority: 5\n",
	},
	{
		"empty list without a final newline", addPort,
		"spec:\n  podSelector: {}\n  policyTypes: [Egress]\n  egress: []",
		"spec:\n  podSelector: {}\n  policyTypes: [Egress]\n  egress:\n  - ports: [{protocol: TCP, port: 9}]\n",
	},
	{
		"Windows line endings", addPort,
		"spec:\r\n  podSelector: {}\r\n  policyTypes: [Egress]\r\n",
		"spec:\r\n  podSelector: {}\r\n  policyTypes: [Egress]\r\n  egress:\r\n  - ports: [{protocol: TCP, port: 9}]\r\n",
	},
	{
		"flow style", addPort,
		"spec: {podSelector: {}, egress: [{ports: [{port: 1}]}]}\n",
		"spec: {podSelector: {}, egress: [{ports: [{port: 1}]}, {ports: [{protocol: TCP, port: 9}]}]}\n",
	},
	{
		"the last rule implied the isolation", removeFirst,
		"spec:\n  podSelector: {}\n  egress:\n  # why\n  - ports: [{port: 1}]\n",
		"spec:\n  podSelector: {}\n  policyTypes: [Ingress, Egress]\n",
	},
	{
		"a narrowed rule keeps its comment", removeFirst,
		"spec:\n  podSelector: {}\n  egress:\n  # why\n  - ports: [{port: 1}, {port: 2}]\n",
		"spec:\n  podSelector: {}\n  egress:\n  # why\n  - ports: [{port: 2}]\n",
	},
	{
		"the last lookup leaves an empty list", func(p *policy.Policy) { p.Spec.Lookups.Names = nil },
		"spec:\n  podSelector: {}\n  lookups:\n    names:\n    - a.example\n",
		"spec:\n  podSelector: {}\n  lookups:\n    names: []\n",
	},
	{
		"the first lookup", func(p *policy.Policy) { p.Spec.Lookups.Names = []string{"a.example"} },
		"spec:\n  podSelector: {}\n  lookups: {}\n",
		"spec:\n  podSelector: {}\n  lookups: {names: [a.example]}\n",
	},
}

func TestUpdateKeepsLayout(t *testing.T) {
	const neighbour = "apiVersion: v1\nkind: ConfigMap\nmetadata:   {name: db}\n---\n"
	for _, c := range layouts {
		got, err := Update(neighbour+head+c.have, dbKey, c.change)
		if want := neighbour + head + c.want; err != nil || got != want {
			t.Errorf("%s: got %v\n%s\nwant\n%s", c.name, err, got, want)
		}
	}
	if _, err := Update(neighbour, dbKey, addPort); !errors.Is(err, ErrNotFound) {
		t.Errorf("a file without the policy: got %v, want %v", err, ErrNotFound)
	}
}

// FuzzRewrite requires that every policy that can be read can also be edited.
func FuzzRewrite(f *testing.F) {
	for _, c := range layouts {
		f.Add(head + c.have)
	}
	f.Add(head + "spec:\n  podSelector: {}\n  egress: &rules\n  - ports: [{port: 1}]\n  ingress: *rules\n")
	f.Add(head + "spec:\n  podSelector: {}\n  egress:\n  -\n    reason: |\n      a\n      # b\n")
	f.Add(`{"apiVersion": "bulkhead.dev/v1alpha1", "kind": "Policy", "metadata": {"name": "db"}, "spec": {"podSelector": {}}}`)

	f.Fuzz(func(t *testing.T, document string) {
		want, _ := Parse(document)
		if want == nil || !want.Native() {
			return
		}
		addPort(want)
		text, err := Rewrite(document, *want)
		if got, _ := Parse(text); err != nil || !SameVersion(got, want) {
			t.Errorf("got %v\n%s\nwant one more rule in\n%s", err, text, document)
		}
		if json.Valid([]byte(document)) && !json.Valid([]byte(text)) {
			t.Errorf("got\n%s\nwant JSON", text)
		}
	})
}

func TestCarry(t *testing.T) {
	document := func(fields string, ports ...int) string {
		text := head + "spec:\n  " + fields + "\n  ingress:\n"
		for _, port := range ports {
			text += fmt.Sprintf("  - ports: [{protocol: TCP, port: %d}]\n", port)
		}
		return text
	}
	const (
		own      = "podSelector: {matchLabels: {app: db}}"
		all      = "podSelector: {}"
		separate = own + "\n  isolate: false"
		conflict = "conflict"
	)

	for _, c := range []struct{ name, before, after, onto, want string }{
		{"an addition", document(own, 1), document(own, 1, 2), document(own, 1, 3), document(own, 1, 3, 2)},
		{"a removal", document(own, 1, 2), document(own, 1), document(own, 1, 2, 3), document(own, 1, 3)},
		{"the removed rule was edited", document(own, 1, 2), document(own, 1), document(own, 1, 4), conflict},
		{"the policy selects more by now", document(own, 1), document(own, 1, 2), document(all, 1), conflict},
		{"a later rule would apply to more", document(own, 1), document(all, 1), document(own, 1, 2), conflict},
		{"a deletion", document(own, 1), "", "# note\n" + document(own, 1), ""},
		{"a deletion of an edited policy", document(own, 1), "", document(own, 1, 2), conflict},
		{"a separate policy keeps later rules", document(separate, 1), "", document(separate, 1, 2), document(separate, 2)},
		{"two creations", "", document(separate, 1), document(separate, 2), document(separate, 2, 1)},
		{"one field twice", document(own, 1), document(own+"\n  priority: 1", 1), document(own+"\n  priority: 2", 1), conflict},
	} {
		got, err := Carry(c.before, c.after, c.onto)
		if errors.Is(err, ErrConflict) {
			got, err = conflict, nil
		}
		if err != nil || got != c.want {
			t.Errorf("%s: got %v\n%s\nwant\n%s", c.name, err, got, c.want)
		}
	}
}

func TestNarrowedRuleKeepsComments(t *testing.T) {
	const head = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db}\nspec:\n  podSelector: {}\n  ingress:\n"
	for _, tt := range []struct{ before, removed, after string }{
		{"  # clients\n  - from: # two\n", "    - network: world # gone\n",
			"    # the host\n    - network: node # ticket 12\n    ports: [{port: 80}] # http\n  # next\n  - ports: [{port: 81}]\n"},
		{"  - from: [", "{network: world}, ", "{network: node}] # ticket 12\n    ports:\n    - port: 80 # http\n"},
		{"  - {from: [", "{network: world}, ", "{network: node}]} # ticket 12\n"},
	} {
		key := policy.Key{Kind: policy.KindPolicy, Name: "db"}
		got, err := Update(head+tt.before+tt.removed+tt.after, key, func(p *policy.Policy) {
			p.Spec.Ingress[0].Peers = p.Spec.Ingress[0].Peers[1:]
		})
		if want := head + tt.before + tt.after; err != nil || got != want {
			t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
		}
	}
}

func TestRefusedLookupsNeverConflict(t *testing.T) {
	list := func(refused string) string {
		return "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata:\n  name: db\n  annotations:\n    " +
			RefusedLookupsAnnotation + ": " + refused + "\nspec: {podSelector: {}, isolate: false, lookups: {}}\n"
	}
	for _, c := range []struct{ name, before, after, onto, want string }{
		{"a deletion", list("a.example"), "", list("a.example b.example"), ""},
		{"two refusals", list("a.example"), list("a.example b.example"), list("a.example c.example"), list("a.example c.example b.example")},
	} {
		if got, err := Carry(c.before, c.after, c.onto); err != nil || got != c.want {
			t.Errorf("%s: got %v\n%s\nwant\n%s", c.name, err, got, c.want)
		}
	}
}
