package migrate

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/suite"
)

const inventory = "testdata/cluster.yaml"

// testCase is a construct of another engine. Expected verdicts come from the cited source; the engine is not run.
type testCase struct {
	source string // the page or file that defines the behavior, and the behavior
	input  string
	status Status // Looser also sets AllowLooser
	// verdicts are comma-separated: "+CLIENT SERVER PROTOCOL/PORT [DNS name]" is allowed, and "-..." denied.
	verdicts string
}

func doc(apiVersion, kind, meta, spec string) string {
	return fmt.Sprintf("---\napiVersion: %s\nkind: %s\nmetadata: {%s}\nspec: {%s}\n", apiVersion, kind, meta, spec)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func testCluster() *suite.Cluster {
	return suite.NewCluster(must(must(kube.ReadFiles(inventory)).View()))
}

// convert returns the results, and a set parsed from their YAML and the input's NetworkPolicies.
func convert(t *testing.T, input string, looser bool) ([]Result, *policy.Set) {
	t.Helper()
	c := New(Options{AllowLooser: looser, Ingress: []policy.Peer{{
		NamespaceSelector: &metav1.LabelSelector{}, PodSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "proxy"}},
	}}})
	for name, text := range map[string][]byte{"in.yaml": []byte(input), inventory: must(os.ReadFile(inventory))} {
		if err := c.Add(name, text); err != nil {
			t.Fatal(err)
		}
	}
	results := c.Convert()
	for _, r := range results {
		input += "---\n" + string(must(policy.MarshalAll(r.Policies)))
	}
	return results, must(policy.NewSet(must(policy.ParseAmong("out.yaml", []byte(input)))...))
}

func evaluate(c *suite.Cluster, set *policy.Set, connection string) policy.Decision {
	f := strings.Fields(connection)
	protocol, port, _ := strings.Cut(f[2], "/")
	return c.Evaluate(set, policy.Connection{
		Client: c.Peer(must(c.Find(f[0], nil))[0]), Server: c.Peer(must(c.Find(f[1], nil))[0]),
		Protocol: must(identity.ParseProtocol(protocol)), Port: uint16(must(strconv.Atoi(port))), Names: f[3:],
	})
}

func run(t *testing.T, cases []testCase) {
	c := testCluster()
	for _, tt := range cases {
		t.Run(tt.source, func(t *testing.T) {
			results, set := convert(t, tt.input, tt.status == Looser)
			worst := Exact
			for _, r := range results {
				worst = max(worst, r.Status)
				t.Log(r.Reasons)
			}
			if worst != tt.status {
				t.Errorf("status %s, want %s", worst, tt.status)
			}
			for v := range strings.SplitSeq(tt.verdicts, ", ") {
				if d := evaluate(c, set, v[1:]); (d.Verdict == policy.Allow) != (v[0] == '+') {
					t.Errorf("%s: got %s: %s", v, d.Verdict, d.Reasons())
				}
			}
		})
	}
}

func TestRefused(t *testing.T) {
	for input, want := range map[string]string{
		web(`egress: [{toCIDR: ["${LAN}"]}]`):                                 `invalid: spec.egress[0].toCIDR[0]: "${LAN}": want a CIDR such as 192.0.2.0/24; render the template first`,
		web(`egress: [{toEndpoint: [{}]}]`):                                   `invalid: spec.egress[0].toEndpoint: unknown field; did you mean "toEndpoints"?`,
		web(`egress: {}`):                                                     "invalid: spec.egress: want a list",
		web(`egress: [{toEntities: [wrold]}]`):                                `invalid: spec.egress[0].toEntities[0]: unknown entity`,
		web(`egress: [{toPorts: [{ports: [{port: "70000"}]}]}]`):              "invalid: spec.egress[0].toPorts[0].ports[0].port:",
		web(`egress: [{schedule: nightly}]`):                                  "not convertible: spec.egress[0].schedule: unknown field",
		web(`egress: [{toEntities: [host], toCIDR: ["::/0"]}]`):               "not convertible: spec.egress[0]: Cilium rejects",
		web(`ingress: [{fromRequires: [{}]}]`):                                "not convertible: spec.ingress[0].fromRequires:",
		clusterwide(`nodeSelector: {}, ingress: [{}]`):                        "not convertible: spec.nodeSelector: this is a host policy",
		clusterwide(`ingress: [{}]`):                                          "invalid: spec: endpointSelector is missing",
		global("a", `selector: "app = 'x'"`):                                  "invalid: spec.selector: want ==",
		global("a", `selector: "app contains 'x'"`):                           "not convertible: spec.selector: the operator",
		global("a", `selector: has(a), applyOnForward: true`):                 "not convertible: spec.selector: " + hostPolicy,
		global("a", `selector: has(kubernetes.io/hostname)`):                  "not convertible: spec.selector: " + hostPolicy,
		global("a", `tier: security`):                                         "not convertible: spec.tier:",
		global("a", `order: first`):                                           "invalid: spec.order: want a number",
		global("a", `ingress: [{}]`):                                          "invalid: spec.ingress[0].action:",
		global("a", `ingress: [{action: Allow, destination: {ports: [80]}}]`): "invalid: spec.ingress[0]: ports need protocol",
	} {
		results, set := convert(t, input, true)
		if got := fmt.Sprint(results[0].Reasons); !strings.Contains(got, "in.yaml:5: "+want) || set.Len() > 0 {
			t.Errorf("%sgot %d policies and %s, want %s", input, set.Len(), got, want)
		}
	}
}

func TestMistypedKinds(t *testing.T) {
	for _, tt := range []struct {
		apiVersion, kind string
		reported         bool
	}{
		{"cilium.io/v2", "CiliumNetworkPolicy.", true},
		{"cilium.io/v2", "ciliumnetworkpolicy", true},
		{"cilium.io/v2", "ＣｉｌｉｕｍＮｅｔｗｏｒｋＰｏｌｉｃｙ", true},
		{"projectcalico.org/v3", "GlobalNetworkPolcy", true},
		{"cilium.io/v2", "CiliumNode", false},
		{"cilium.io/v2", "CiliumLocalRedirectPolicy", false},
		{"projectcalico.org/v3", "IPPool", false},
	} {
		results, _ := convert(t, doc(tt.apiVersion, tt.kind, "name: a", ""), false)
		if got := len(results) == 1 && results[0].Status == NotConvertible; got != tt.reported {
			t.Errorf("%s: got %v, want it reported as not convertible: %t", tt.kind, results, tt.reported)
		}
	}
}

func TestNotes(t *testing.T) {
	for _, tt := range []struct{ input, want string }{
		{web(`ingress: [], egress: [{}]`), "has no ingress rules"},
		{web(`egress: [{toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchName: a.example}]}}]}]`), "other names get NXDOMAIN"},
		{global("a", `egress: [{action: Allow, protocol: 47}]`), "does not track replies of GRE"},
	} {
		if results, _ := convert(t, tt.input, false); !strings.Contains(fmt.Sprint(results[0].Reasons), tt.want) {
			t.Errorf("%sgot %s, want %s", tt.input, results[0].Reasons, tt.want)
		}
	}
}

// FuzzConvert checks that whatever is converted can be read back.
func FuzzConvert(f *testing.F) {
	for _, tt := range append(ciliumCases, calicoCases...) {
		f.Add(tt.input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		c := New(Options{})
		if c.Add("in.yaml", []byte(input)) != nil {
			return
		}
		for _, r := range c.Convert() {
			if _, err := policy.Parse("out.yaml", must(policy.MarshalAll(r.Policies))); err != nil {
				t.Error(err)
			}
		}
	})
}
