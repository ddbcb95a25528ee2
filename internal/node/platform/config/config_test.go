package config

import (
	"encoding/json"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestNRIFollowsTheRuntimes(t *testing.T) {
	for text, want := range map[string]string{
		"node: a":                             defaultNRI,
		"containerd: /run/k3s/c.sock":         defaultNRI,
		"nri: ''":                             "",
		"{containerd: /tmp/c.sock, crio: ''}": "",
		"{containerd: '', crio: '', nri: /run/nri/nri.sock}": defaultNRI,
	} {
		if got, err := Parse("f", []byte(text)); err != nil || got.NRI != want {
			t.Errorf("%s: got %q, %v; want %q", text, got.NRI, err, want)
		}
	}
}

// TestParseConfig: every key is read, and what is not said keeps its default.
func TestParseConfig(t *testing.T) {
	got, err := Parse("bulkheadd.yaml", []byte(`
socket: /run/x/api.sock
node: node-1
stateDir: /var/lib/x
policyDir: /etc/x/policies
inventoryDir: ""
defaultMode: alert
namespace: edge
containerd: /run/k3s/containerd/containerd.sock
podman: ""
crio: ""
nri: /run/x/nri.sock
docker: ""
resolvers: [10.96.0.10, "::ffff:10.0.0.2", "fd00::53"]
networks:
  office: [192.0.2.0/24, 198.51.100.7/24]
podBlocks: [10.244.0.0/16]
alertLog: /var/log/x.jsonl
alertLogSize: 8
labelOrder: [team, app]
logLevel: debug
promoteConnections: 50
promoteAge: 90s
allowNode: false
allowDNS: false
onDeny: {egress: Reject}
maxEntries: 500
metrics: :10270
group: "999"
holder: ""
`))
	if err != nil {
		t.Fatal(err)
	}
	want := Config{
		Socket: "/run/x/api.sock", Node: "node-1", StateDir: "/var/lib/x", PolicyDir: "/etc/x/policies",
		DefaultMode: policy.AlertMode, Namespace: "edge",
		Resolvers: []netip.Addr{netip.MustParseAddr("10.96.0.10"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("fd00::53")},
		Networks: map[string][]netip.Prefix{"office": {
			netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.51.100.0/24")}},
		MaxEntries: 500, Metrics: ":10270",
		OnDeny:     OnDeny{policy.Reject, policy.Drop},
		PodBlocks:  []netip.Prefix{netip.MustParsePrefix("10.244.0.0/16")},
		NRI:        "/run/x/nri.sock",
		Containerd: "/run/k3s/containerd/containerd.sock",
		AlertLog:   "/var/log/x.jsonl", AlertLogSize: 8, LabelOrder: []string{"team", "app"},
		LogLevel: "debug", Group: "999", PromoteConnections: 50, PromoteAge: 90 * time.Second,
		History: History{Days: 30, Size: 256, Interval: 5 * time.Minute},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	for _, empty := range []string{"", "# nothing\n", "{}"} {
		if got, err := Parse("f", []byte(empty)); err != nil || !reflect.DeepEqual(got, Default()) {
			t.Errorf("%q: %+v, %v; want the defaults", empty, got, err)
		}
	}
	if fields := (&Config{}).fields(); len(fields) != reflect.TypeOf(Config{}).NumField() {
		t.Errorf("%d keys for %d fields of Config", len(fields), reflect.TypeOf(Config{}).NumField())
	}
}

// TestChartKnowsKeys: Helm refuses a misspelt key of config before any daemon gets it, and takes all that there are.
func TestChartKnowsKeys(t *testing.T) {
	data, err := os.ReadFile("../../../../deploy/helm/bulkhead/values.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	var schema struct {
		Properties struct {
			Config struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal(data, &schema); err != nil {
		t.Fatal(err)
	}
	if got, want := slices.Sorted(maps.Keys(schema.Properties.Config.Properties)), slices.Sorted(maps.Keys(new(Config).fields())); !slices.Equal(got, want) {
		t.Errorf("values.schema.json knows %v, the configuration %v", got, want)
	}
}

// TestParseConfigErrors compares whole sentences: they are what an operator has to act on.
func TestParseConfigErrors(t *testing.T) {
	for _, c := range []struct{ name, yaml, want string }{
		{"unknown kind of alert", "alerts: {scans: {}}\n", "f.yaml:1:10: alerts.scans: unknown key; did you mean scan?"},
		{"unknown parameter", "alerts:\n  volume: {mb: 3}\n", "f.yaml:2:12: alerts.volume.mb: unknown key; did you mean mib?"},
		{"parameter without sense", "alerts: {scan: {honestSuccess: 0.1}}\n", "f.yaml: alerts.scan: honestSuccess must be above scannerSuccess, and detection above falseAlarms"},
		{"time without unit", "alerts: {lateralMovement: {within: 30}}\n", `f.yaml:1:36: alerts.lateralMovement.within: "30": want a duration, such as 30m`},
		{"a response without end", "responses: [{kinds: [volume], do: capture, for: 48h}]\n", "f.yaml:1:13: responses.for: 48h0m0s: want 1s to 24h0m0s"},
		{"a response to nothing", "responses: [{do: capture}]\n", "f.yaml:1:13: responses.kinds: none given; want a list of kinds of alerts"},
		{"a response for no service", "responses: [{kinds: [volume], do: capture, services: []}]\n", "f.yaml:1:13: responses.services: empty; name services, leave the key out for all, or remove the response for none"},
		{"a response whose services are commented out", "responses:\n- kinds: [volume]\n  do: capture\n  services:\n  # - shop/web\n", "f.yaml:2:3: responses.services: empty; name services, leave the key out for all, or remove the response for none"},
		{"an unknown response", "responses: [{kinds: [volume], do: reboot}]\n", `f.yaml:1:13: responses.do: "reboot": want enforce, quarantine, capture`},
		{"too few calls", "alerts: {beacon: {calls: 2}}\n", "f.yaml: alerts.beacon: score 0, calls 2: want a score up to 1, and 4 calls or more"},
		{"unknown key", "node: a\nsokcet: /x\n", "f.yaml:2:1: sokcet: unknown key; did you mean socket?"},
		{"twice", "node: a\nnode: b\n", `f.yaml:2:1: node: given twice`},
		{"mode", "defaultMode: block\n", `f.yaml:1:14: defaultMode: mode "block": want learn, alert or enforce`},
		{"list element", "podBlocks:\n- 10.0.0.0/8\n- 10.0.0.0/99\n", `f.yaml:3:3: podBlocks: "10.0.0.0/99": want a range of addresses, such as 10.4.0.0/16`},
		{"network", "networks:\n  a: [x]\n", `f.yaml:2:7: networks: "x": want a range of addresses, such as 10.4.0.0/16`},
		{"scalar for list", "resolvers: 10.0.0.1\n", `f.yaml:1:12: resolvers: "10.0.0.1": want a list, such as [a, b]`},
		{"not a mapping", "- a\n", `f.yaml:1:1: want a mapping of keys to values`},
		{"syntax", "node: [\n", `f.yaml:1:1: not YAML: did not find expected node content`},
		{"relative", "socket: api.sock\n", `f.yaml: socket: "api.sock": want an absolute path`},
		{"long socket", "socket: /" + strings.Repeat("x", 120) + "\n", `f.yaml: socket: 121 bytes long; at most 103`},
		{"level", "logLevel: loud\n", `f.yaml: logLevel: level "loud": want debug, info, warn or error`},
		{"port missing", "metrics: 127.0.0.1\n", `f.yaml:1:10: metrics: "127.0.0.1": want address:port, such as 127.0.0.1:10270, or :port for all addresses`},
		{"two", "node: ''\nalertLogSize: 0\n", "f.yaml: node: empty; want this node's name\nf.yaml: alertLogSize: 0: want 1 or more (MiB)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Parse("f.yaml", []byte(c.yaml))
			if err == nil || err.Error() != c.want {
				t.Errorf("got  %v\nwant %s", err, c.want)
			}
		})
	}
}

func TestLoadConfig(t *testing.T) {
	file := filepath.Join(t.TempDir(), "c.yaml")
	if _, err := Load(file); !os.IsNotExist(err) {
		t.Errorf("missing file: %v", err)
	}
	if err := os.WriteFile(file, []byte(strings.Repeat("# x\n", maxConfig/4+1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(file); err == nil || !strings.Contains(err.Error(), "limit 1048576") {
		t.Errorf("huge file: %v", err)
	}
}

// FuzzParseConfig: no input panics, and what is accepted is usable.
func FuzzParseConfig(f *testing.F) {
	f.Add("node: a\nnetworks: {x: [10.0.0.0/8]}\n")
	f.Add("&a [*a]")
	f.Add("networks: {x: {y: z}}")
	f.Fuzz(func(t *testing.T, s string) {
		c, err := Parse("f", []byte(s))
		if err == nil && (c.Node == "" || !filepath.IsAbs(c.Socket)) {
			t.Errorf("accepted %+v", c)
		}
	})
}

// TestNodeOfEnvironment: a pod knows its node's name, which need not be the host's.
func TestNodeOfEnvironment(t *testing.T) {
	t.Setenv("BULKHEAD_NODE", "ip-10-0-0-7.example.com")
	if got := Default().Node; got != "ip-10-0-0-7.example.com" {
		t.Errorf("node %q", got)
	}
	if c, err := Parse("f", []byte("node: mine")); err != nil || c.Node != "mine" {
		t.Errorf("node %q, %v; the file decides", c.Node, err)
	}
}
