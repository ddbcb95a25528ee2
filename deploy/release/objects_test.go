//go:build e2e

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/v2/loader"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// kubectl runs kubectl against the real API server of test/kube/cluster, which must be up.
func kubectl(stdin string, args ...string) string {
	cmd := exec.Command("../../test/kube/cluster", append([]string{"kubectl"}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, _ := cmd.CombinedOutput() // callers check the output
	return string(out)
}

func native(spec string) string {
	return "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: a, namespace: default}\nspec: " + spec + "\n"
}

func upstream(spec, ignore string) string {
	return "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: a, namespace: default, annotations: {bulkhead.dev/lint-ignore: '" + ignore + "'}}\nspec: " + spec + "\n"
}

const taken = "created (server dry run)"

// TestDefinitionServed verifies that the API server accepts the definitions and valid policies, and rejects invalid ones.
func TestDefinitionServed(t *testing.T) {
	define(t)
	examples, err := filepath.Glob("../../examples/policies/native-*.yaml")
	if err != nil || len(examples) == 0 {
		t.Fatal("no examples", err)
	}
	namespace := regexp.MustCompile(`namespace: [a-z-]+(}|\n)`)
	for _, name := range examples {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if got := kubectl(namespace.ReplaceAllString(string(text), "namespace: default$1"), "apply", "--dry-run=server", "-f", "-"); !strings.Contains(got, taken) {
			t.Errorf("%s: %s", name, got)
		}
	}
	for spec, want := range map[string]string{
		`{podSelector: {}}`: taken,
		`{podSelector: {}, ingress: [{from: [{podSelector: {}, namespaceSelector: {}}, {ipBlock: {cidr: "::/0"}}, {network: office}, {service: {name: a}}]}]}`: taken,
		`{podSelector: {}, egress: [{to: [{dnsName: a.example}], ports: [{port: http}, {port: 1, endPort: 9}, {protocol: ICMP, port: 0}]}]}`:                   taken,
		`{isolate: false, egress: [{to: [{nodes: {}}, {apiServer: true}, {addressGroup: a, external: true}], ports: [{protocol: GRE}, {protocol: 253}]}]}`:     taken,
		`{egress: [{to: [{nodes: {}, external: true}]}]}`:                           `spec.egress[0].to[0]`,
		`{podSelector: {}, ingress: [{form: []}]}`:                                  `unknown field "spec.ingress[0].form"`,
		`{podSelector: {}, mode: "off"}`:                                            `spec.mode: Unsupported value: "off"`,
		`{podSelector: {}, ingress: [{from: [{network: world, podSelector: {}}]}]}`: `spec.ingress[0].from[0]`,
		`{podSelector: {}, ingress: [{from: [{}]}]}`:                                `spec.ingress[0].from[0]`,
		`{podSelector: {}, ingress: [{ports: [{port: 70000}]}]}`:                    `less than or equal to 65535`,
		`{podSelector: {}, ingress: [{ports: [{port: 0}]}]}`:                        `port is 1 to 65535`,
		`{podSelector: {}, ingress: [{ports: [{endPort: 5}]}]}`:                     `endPort needs a number in port`,
		`{podSelector: {matchExpressions: [{key: a, operator: In}]}}`:               `In and NotIn need values`,
		`{podSelector: {}, egress: [{to: [{ipBlock: {cidr: 10.0.0.1}}]}]}`:          `spec.egress[0].to[0].ipBlock.cidr`,
	} {
		if got := kubectl(native(spec), "apply", "--dry-run=server", "-f", "-"); !strings.Contains(got, want) {
			t.Errorf("%s: want %q, got %s", spec, want, got)
		}
	}
}

// TestPolicyCanBecomeShadow verifies that the API server accepts both changes of spec.mode. The webhook warns about one.
func TestPolicyCanBecomeShadow(t *testing.T) {
	define(t)
	for _, step := range []struct{ spec, want string }{
		{`{podSelector: {matchLabels: {app: none}}, mode: shadow}`, "created"},
		{`{podSelector: {matchLabels: {app: other}}, mode: shadow}`, "configured"},
		{`{podSelector: {matchLabels: {app: other}}}`, "configured"},
		{`{podSelector: {matchLabels: {app: other}}, mode: shadow}`, "configured"},
	} {
		if got := kubectl(native(step.spec), "apply", "-f", "-"); !strings.Contains(got, step.want) {
			t.Errorf("%s: want %q, got %s", step.spec, step.want, got)
		}
	}
}

// TestWebhookPermissions verifies that the daemons can register the webhook but not change what it matches.
func TestWebhookPermissions(t *testing.T) {
	text, err := render(loadChart(t), nil, kubeVersion)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(kubectl("", "get", "--raw", "/version"), `"minor": "2`) {
		t.Skip("needs ValidatingAdmissionPolicy")
	}
	objects := slices.DeleteFunc(strings.Split(text, "\n---\n"), func(o string) bool {
		return !strings.Contains(o, "metadata:\n  name: bulkhead-webhook\n  labels:") // those without a namespace
	})
	manifests := strings.Join(objects, "\n---\n")
	kubectl(manifests, "apply", "-f", "-")
	t.Cleanup(func() { kubectl(manifests, "delete", "-f", "-") })
	for _, row := range []struct{ field, value, want string }{
		{"rules/0/resources/0", `"ingresses"`, "may change only the certificate"},
		{"failurePolicy", `"Fail"`, "may change only the certificate"},
		{"clientConfig/service/name", `"other"`, "may change only the certificate"},
		{"clientConfig/service/path", `"/preview/a"`, "patched"},
	} {
		wait.Text(t, row.field+": "+row.want, row.want, func() string {
			return kubectl("", "patch", "validatingwebhookconfiguration", "bulkhead-webhook", "--dry-run=server", "--type=json",
				"--as=system:serviceaccount:"+Namespace+":bulkhead", `--patch=[{"op": "add", "path": "/webhooks/0/`+row.field+`", "value": `+row.value+`}]`)
		})
	}
}

func define(t *testing.T) {
	t.Helper()
	for _, name := range []string{"crd.yaml", "crd-globalpolicy.yaml", "crd-addressgroup.yaml"} {
		file := "../helm/bulkhead/files/" + name
		kubectl("", "apply", "-f", file)
		t.Cleanup(func() { kubectl("", "delete", "-f", file) })
		wait.Text(t, "the definition", "condition met", func() string { // kubectl wait fails for a definition without conditions
			return kubectl("", "wait", "--for=condition=Established", "-f", file)
		})
	}
}

// TestAdmission verifies that the admission policy denies or warns about dangerous policies, unless an annotation
// marks them as intended.
func TestAdmission(t *testing.T) {
	if strings.Contains(kubectl("", "get", "--raw", "/version"), `"minor": "2`) {
		t.Skip("before Kubernetes 1.30 the chart refuses it: TestKubeVersions")
	}
	define(t)
	c, err := loader.LoadDir(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, action := range []string{"Deny", "Warn"} {
		text, err := render(c, map[string]any{"admission": action}, kubeVersion)
		if err != nil {
			t.Fatal(err)
		}
		var objects []string
		for _, o := range strings.Split(text, "\n---\n") {
			if strings.Contains(o, "kind: ValidatingAdmissionPolicy") {
				objects = append(objects, o)
			}
		}
		manifests := strings.Join(objects, "\n---\n")
		if got := kubectl(manifests, "apply", "-f", "-"); strings.Contains(got, "rror") {
			t.Fatal(got)
		}
		t.Cleanup(func() { kubectl(manifests, "delete", "--ignore-not-found", "-f", "-") })
		prefix := map[string]string{"Deny": "denied request: ", "Warn": "Warning: "}[action]
		for _, row := range []struct{ policy, want string }{
			{upstream(`{podSelector: {}, ingress: [{}]}`, ""), "too-wide: a rule of ingress"},
			{native(`{podSelector: {}, egress: [{to: [{network: world}]}]}`), "too-wide: a rule of egress"},
			{upstream(`{podSelector: {}, egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0}}], ports: [{port: 80}]}]}`, ""), "metadata-open: "},
			{upstream(`{podSelector: {}, ingress: [{}]}`, "too-wide"), ""},
			{upstream(`{podSelector: {}, ingress: [{ports: [{port: 80}]}]}`, ""), ""},
			{native(`{podSelector: {}, egress: [{action: Deny, to: [{network: world}]}]}`), ""},
		} {
			wait.For(t, "the API server to apply the admission policy", func() error {
				got := kubectl(row.policy, "apply", "--dry-run=server", "-f", "-")
				clean := !strings.Contains(got, "-open") && !strings.Contains(got, "too-wide:")
				if row.want == "" && clean && strings.Contains(got, taken) || row.want != "" && containsAll(got, []string{prefix, row.want}) {
					return nil
				}
				return fmt.Errorf("%s: %swant %q, got %s", action, row.policy, row.want, got)
			})
		}
	}
}
