package reasons

import (
	"slices"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func withIngress(t testing.TB, rules string) *policy.Policy {
	t.Helper()
	const head = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db}\n"
	list, err := policy.Parse("test", []byte(head+"spec: {podSelector: {}, ingress: ["+rules+"]}"))
	if err != nil {
		t.Fatal(err)
	}
	return &list[0]
}

func rule(peers, ports string) string { return "{from: [" + peers + "], ports: [" + ports + "]}" }

const (
	db       = "{podSelector: {matchLabels: {app: db}}}"
	web      = "{podSelector: {matchLabels: {app: web}}}"
	shards   = "{podSelector: {matchExpressions: [{key: app, operator: In, values: [a, b]}]}}"
	everyPod = "{namespaceSelector: {}}"
	sql      = "{port: 5432}"
	stored   = `inferred/members ingress TCP/1000-2000,TCP/5432 pods app=db
inferred/members ingress TCP/5432 cluster-pods
inferred/members ingress TCP/5432 pods app=a
inferred/members ingress TCP/5432 pods app=b
`
)

func TestStoredFormSurvivesJSON(t *testing.T) {
	p := withIngress(t, rule(db, sql+", {port: 1000, endPort: 2000}")+","+rule(shards+","+everyPod, sql))
	var table Table
	for _, r := range p.Spec.Ingress {
		table.Add(policy.Ingress, r, Reason{api.BasisInferred, "members"})
		table.Add(policy.Egress, r, Reason{api.BasisInferred, "absent"})
	}
	table.Annotate(p)

	text, err := policy.MarshalShort(*p)
	if err == nil {
		text, err = yaml.YAMLToJSON(text)
	}
	if err != nil {
		t.Fatal(err)
	}
	list, err := policy.Parse("json", text)
	if err != nil {
		t.Fatal(err)
	}
	if got := Of(&list[0]).Value(&list[0]); got != stored {
		t.Errorf("got:\n%swant:\n%s", got, stored)
	}
}

func TestEditedRules(t *testing.T) {
	for _, tt := range []struct {
		name, rules string
		want        []bool
	}{
		{"reordered", rule(web, sql) + "," + rule(shards, sql) + "," + rule(db, sql), []bool{false, true, true}},
		{"merged", rule(shards+","+db, sql), []bool{true}},
		{"a default is filled in", rule(db, "{port: 5432, protocol: TCP}"), []bool{true}},
		{"Kustomize adds a label", rule("{podSelector: {matchLabels: {app: db, env: prod}}}", sql), []bool{true}},
		{"a shorter range", rule(db, "{port: 1100, endPort: 1200}"), []bool{true}},
		{"a longer range", rule(db, "{port: 1100, endPort: 2001}"), []bool{false}},
		{"a further port", rule(db, sql+", {port: 22}"), []bool{false}},
		{"another protocol", rule(db, "{port: 1100, protocol: UDP}"), []bool{false}},
		{"a further peer", rule(db+","+web, sql), []bool{false}},
		{"all ports", "{from: [" + db + "]}", []bool{false}},
		{"all peers", "{ports: [" + sql + "]}", []bool{false}},
		{"other namespaces", rule("{namespaceSelector: {}, podSelector: {matchLabels: {app: db}}}", sql), []bool{false}},
		{"now a Deny", "{action: Deny, from: [" + db + "], ports: [" + sql + "]}", []bool{false}},
	} {
		p := withIngress(t, tt.rules)
		p.Annotations = map[string]string{Annotation: stored}
		var got []bool
		for _, r := range p.Spec.Ingress {
			got = append(got, Of(p).Standby(policy.Ingress, r))
			if Of(p).Standby(policy.Egress, r) {
				t.Errorf("%s: got a reason for egress, want none", tt.name)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got standby %v, want %v", tt.name, got, tt.want)
		}
	}
}

// Whatever the annotation holds, rewriting it is stable.
func FuzzAnnotation(f *testing.F) {
	f.Add(stored)
	f.Add("inferred ingress\n\nwider ingress TCP/-,,* pods")
	p := withIngress(f, rule(db+","+shards, sql))
	f.Fuzz(func(t *testing.T, value string) {
		p.Annotations = map[string]string{Annotation: value}
		before := Of(p).Permission(policy.Ingress, &p.Spec.Ingress[0].Peers[1], &p.Spec.Ingress[0].Ports[0])
		Of(p).Annotate(p)
		after := Of(p).Permission(policy.Ingress, &p.Spec.Ingress[0].Peers[1], &p.Spec.Ingress[0].Ports[0])
		if after.Basis != before.Basis {
			t.Errorf("got %v after rewriting, want %v", after, before)
		}
	})
}
