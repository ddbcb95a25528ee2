package translate_test

import (
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/translate"
)

var update = flag.Bool("update", false, "write what comes out into testdata")

// Each archive in testdata is one conversion, with a line "to KIND", in.yaml, out.yaml and the
// expected losses.
func TestConvert(t *testing.T) {
	names, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(names) == 0 {
		t.Fatal(err, "no cases")
	}
	for _, name := range names {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txtar"), func(t *testing.T) {
			a, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			files := map[string]string{}
			for _, f := range a.Files {
				files[f.Name] = string(f.Data)
			}
			first, _, _ := strings.Cut(string(a.Comment), "\n")
			kind, ok := translate.Targets[strings.TrimPrefix(first, "to ")]
			if !ok {
				t.Fatalf("the first line is %q, want \"to KIND\"", first)
			}
			in, err := policy.Parse("in.yaml", []byte(files["in.yaml"]))
			if err != nil {
				t.Fatal(err)
			}
			got := map[string]string{}
			var out []policy.Policy
			for i := range in {
				r := translate.Convert(&in[i], kind)
				out = append(out, r.Policies...)
				for _, l := range r.Losses {
					got["losses"] += l.String() + "\n"
				}
			}
			text, err := policy.MarshalAll(out)
			if err != nil {
				t.Fatal(err)
			}
			got["out.yaml"] = string(text)
			if _, err := policy.Parse("out.yaml", text); err != nil {
				t.Errorf("what was written cannot be read: %v", err)
			}
			for i := range a.Files {
				f := &a.Files[i]
				if text, is := got[f.Name]; is || f.Name == "losses" {
					if *update {
						f.Data = []byte(text)
					} else if text != string(f.Data) {
						t.Errorf("%s is\n%s\nwant\n%s", f.Name, text, f.Data)
					}
				}
			}
			if *update {
				if err := os.WriteFile(name, txtar.Format(a), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func parseOne(t *testing.T, text string) *policy.Policy {
	t.Helper()
	list, err := policy.Parse("in.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return &list[0]
}

// Rules of a direction that policyTypes omits have no effect, and must not gain one.
func TestConvertLeavesOutInactiveRules(t *testing.T) {
	for types, inactive := range map[string]policy.Direction{"Ingress": policy.Egress, "Egress": policy.Ingress} {
		p := parseOne(t, `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: cart, namespace: shop},
 spec: {podSelector: {}, policyTypes: [`+types+`], ingress: [{from: [{podSelector: {}}]}],
  egress: [{action: Deny, to: [{podSelector: {}}]}]}}`)
		out := translate.Convert(p, policy.KindClusterNetworkPolicy).Policies
		if len(out) != 1 {
			t.Fatalf("policyTypes %s: %d policies, want 1", types, len(out))
		}
		if rules := out[0].Rules(inactive); len(rules) > 0 {
			t.Errorf("policyTypes %s: %d %s rules, want none", types, len(rules), inactive)
		}
	}
}

func TestConvertKeepsSource(t *testing.T) {
	const text = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: cart, namespace: shop}
spec:
  podSelector: {}
  ingress:
  # From the namespace.
  - from: [{podSelector: {}}]
  egress:
  # To the namespace.
  - to: [{podSelector: {}}]
`
	for _, kind := range translate.Targets {
		p := parseOne(t, text)
		translate.Convert(p, kind)
		if want := parseOne(t, text); !reflect.DeepEqual(p.Spec, want.Spec) {
			t.Errorf("to %s: the source became %+v, want %+v", kind, p.Spec, want.Spec)
		}
	}
}
