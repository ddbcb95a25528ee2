// Package structure tests the structure of the repository: the direction of imports, the order of the daemon's
// components, and the pages that describe both.
package structure

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/bulkhead-firewall/bulkhead"

// group is a set of layers with a common purpose. A layer is a top-level folder or a folder of internal.
// The subpackages of policy and cni are layers of their own, named policy/* and cni/*.
type group struct {
	title  string
	layers []layerRule
}

// layerRule lists the layers and single packages that a layer may import, besides the shared ones.
type layerRule struct {
	name string
	uses []string
}

// model has the layers that describe workloads, policies and traffic.
var model = []string{"identity", "policy", "flow"}

// with returns the layers of base and more.
func with(base []string, more ...string) []string { return slices.Concat(base, more) }

// groups has a rule for every layer but test and examples, which may import everything.
var groups = []group{
	{"The model", []layerRule{
		{"internal/policytools", with(model, "policy/*", "api", "kube", "internal/model", "internal/portset", "internal/rules", "internal/directory")},
		{"internal/model", with(model, "policy/*", "alert", "internal/rules",
			"api", "kube", "internal/portset", "internal/directory", "internal/servicegraph")},
		{"internal/servicegraph", with(model, "alert")},
		{"alert", with(model, "internal/aligned", "internal/directory")},
		{"flow", []string{"identity", "policy", "policy/*", "api", "internal/rules", "internal/directory"}},
		{"policy/*", []string{"identity", "policy", "internal/portset", "internal/rules", "internal/directory"}},
		{"internal/rules", []string{"identity", "policy", "api", "internal/portset", "internal/directory"}},
		{"policy", []string{"identity", "internal/dnsmatch", "internal/portset", "internal/directory"}},
		{"internal/dnsmatch", nil},
		{"internal/portset", []string{"identity"}},
		{"internal/published", []string{"identity"}},
		{"internal/directory", []string{"identity"}},
		{"identity", nil},
		{"internal/naming", nil},
		{"api", nil},
	}},
	{"The kernel", []layerRule{
		{"firewall", with(model, "internal/firewall", "internal/kernel", "internal/protocol")},
		{"internal/firewall", with(model, "internal/dnsmatch", "internal/portset", "internal/kernel", "internal/protocol")},
		{"internal/kernel", with(model, "internal/protocol", "internal/testkit")},
		{"internal/protocol", []string{"identity"}},
		{"holder", nil},
		{"internal/holdercmd", []string{"holder", "internal/idle"}},
	}},
	{"Runtimes, Kubernetes and other nodes", []layerRule{
		{"cni/*", []string{"api", "cni", "internal/docker"}},
		{"cni", []string{"api"}},
		{"internal/docker", []string{"api", "cni"}},
		{"runtimes", nil},
		{"kube", []string{"identity", "policy", "internal/protocol", "internal/restclient"}},
		{"internal/restclient", nil},
		{"gossip", []string{"internal/rpc"}},
		{"internal/rpc", nil},
	}},
	{"The daemon", []layerRule{
		{"daemon", with(model, "alert", "api", "internal/holdercmd", "internal/node", "internal/version")},
		{"internal/node", with(model, "policy/*", "alert", "api", "cni", "cni/*", "firewall", "gossip", "holder", "kube", "runtimes", "web",
			"internal/aligned", "internal/docker", "internal/firewall", "internal/holdercmd", "internal/idle", "internal/kernel",
			"internal/model", "internal/policytools", "internal/portset", "internal/protocol", "internal/restclient", "internal/rpc", "internal/rules",
			"internal/servicegraph", "internal/directory", "internal/testkit", "internal/version")},
	}},
	{"The command line and the map", []layerRule{
		{"cmd", []string{"cni", "cni/*", "daemon", "examples", "internal/cli", "internal/docker", "internal/holdercmd", "internal/idle",
			"internal/lab", "internal/version"}},
		{"internal/cli", with(model, "policy/*", "alert", "api", "cni", "cni/*", "kube", "web", "internal/docker", "internal/model", "internal/policytools",
			"internal/portset", "internal/redact", "internal/restclient", "internal/rules", "internal/servicegraph", "internal/directory", "internal/version")},
		{"internal/redact", []string{"alert"}},
		{"web", []string{"api", "policy/*"}}, // the schema of policies, for the editor
	}},
	{"Support", []layerRule{
		{"internal/aligned", nil},
		{"internal/files", []string{"api"}},
		{"internal/idle", nil},
		{"internal/ordered", nil},
		{"internal/restart", []string{"api"}},
		{"internal/text", nil},
		{"internal/version", nil},
		{"internal/lab", []string{"api", "holder", "identity", "kube", "policy", "internal/kernel", "internal/protocol", "internal/testkit"}},
		{"internal/testkit", nil},
	}},
}

// shared lists the layers that every package may import.
var shared = []string{"internal/files", "internal/naming", "internal/ordered", "internal/published", "internal/restart", "internal/text"}

// ruleOf returns the rule of a layer.
func ruleOf(name string) (layerRule, bool) {
	for _, g := range groups {
		for _, rule := range g.layers {
			if rule.name == name {
				return rule, true
			}
		}
	}
	return layerRule{}, false
}

// only restricts external modules to the listed layers.
var only = map[string][]string{
	"github.com/google/nftables":      {"internal/kernel", "internal/firewall", "firewall", "test"},
	"github.com/hashicorp/memberlist": {"gossip"},
	"github.com/cilium/ebpf":          {"internal/lab"},
	"k8s.io/client-go":                {"kube", "internal/restclient", "internal/cli", "internal/node"},
	"github.com/google/gopacket":      {"internal/kernel", "internal/cli", "test", "examples"},
	"golang.org/x/net/dns":            {"flow", "internal/kernel", "internal/protocol", "examples", "test"},
	"github.com/compose-spec":         {"internal/cli"},
	"github.com/containerd":           {"runtimes", "internal/node", "test"},
	"google.golang.org/grpc":          {"runtimes", "test"},
	"k8s.io/cri-api":                  {"runtimes", "test"},
	"github.com/prometheus":           {"internal/node", "alert"},
	"github.com/cloudevents":          {"alert"},
	"go.opentelemetry.io":             {"alert", "internal/node"},
}

type goPackage struct {
	ImportPath string
	Dir        string
	Doc        string
	Imports    []string
	GoFiles    []string
}

// packages returns the packages of the module. Callers must not change them.
func packages(t *testing.T) []goPackage {
	t.Helper()
	all, err := listPackages()
	if err != nil || len(all) < 10 {
		t.Fatalf("go list found %d packages, with error %v; want all packages of the module", len(all), err)
	}
	return all
}

var listPackages = sync.OnceValues(func() (all []goPackage, err error) {
	cmd := exec.Command("go", "list", "-json=ImportPath,Dir,Doc,Imports,GoFiles", "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	for dec := json.NewDecoder(bytes.NewReader(out)); err == nil && dec.More(); {
		var p goPackage
		err = dec.Decode(&p)
		all = append(all, p)
	}
	return all, err
})

func layer(path string) string {
	rest, ok := strings.CutPrefix(path, module+"/")
	if !ok {
		return ""
	}
	first, rest, _ := strings.Cut(rest, "/")
	switch {
	case first == "internal":
		second, _, _ := strings.Cut(rest, "/")
		return first + "/" + second
	case rest != "" && (first == "policy" || first == "cni"):
		return first + "/*"
	}
	return first
}

func TestImportDirection(t *testing.T) {
	for _, p := range packages(t) {
		from := layer(p.ImportPath)
		rule, ruled := ruleOf(from)
		if !ruled && !slices.Contains([]string{"", "test", "examples"}, from) {
			t.Errorf("%s has no rule; add %s to the groups", p.ImportPath, from)
		}
		allowed := slices.Concat(rule.uses, shared, []string{from, ""})
		for _, imp := range p.Imports {
			if ruled && !slices.Contains(allowed, layer(imp)) && !slices.Contains(allowed, strings.TrimPrefix(imp, module+"/")) {
				t.Errorf("%s imports %s; %s may import only %v", p.ImportPath, imp, from, rule.uses)
			}
			for mod, owners := range only {
				if (imp == mod || strings.HasPrefix(imp, mod+"/")) && !slices.Contains(owners, from) {
					t.Errorf("%s imports %s, which belongs to %v", p.ImportPath, imp, owners)
				}
			}
		}
	}
}

// TestCommandLineImportsNoComponent verifies that the command line shares only internal/model with the daemon.
func TestCommandLineImportsNoComponent(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "./cmd/bulkhead").Output()
	if err != nil {
		t.Fatal(err)
	}
	for dep := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(dep, module+"/internal/node") {
			t.Errorf("cmd/bulkhead depends on %s", dep)
		}
	}
}
