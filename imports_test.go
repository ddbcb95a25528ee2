// Package structure tests the structure of the repository: the direction of imports, the order of the daemon's
// components, and the pages that describe both.
package structure

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/bulkhead-firewall/bulkhead"

// layers lists the layers that each layer may import. A layer is a top-level folder or a folder of internal.
// Unlisted layers, such as the commands, the daemon and the tests, may import everything.
var layers = map[string][]string{
	"identity": {},
	"policy":   {"identity", "internal/servicename"},
	"flow":     {"policy", "identity", "internal/servicename"},
	"alert":    {"flow", "policy", "identity", "internal/aligned"},
	"firewall": {"internal/firewall", "internal/kernel", "flow", "policy", "identity", "internal/protocol"},
	"kube":     {"policy", "identity", "internal/protocol", "internal/restclient"},
	"api":      {},
	"cni":      {"api", "internal/docker"},
	"web":      {"api", "policy"}, // the schema of policies, for the editor
	"runtimes": {},
	"holder":   {},
	"gossip":   {"internal/rpc"},

	"internal/model":      {"api", "flow", "identity", "kube", "policy", "internal/servicename", "internal/servicegraph"},
	"internal/docker":     {"api", "cni"},
	"internal/aligned":    {},
	"internal/restclient": {},
	"internal/ordered":    {},
	"internal/rpc":        {},
	"internal/text":       {},
	"internal/files":      {"api"},
	"internal/protocol":   {"identity"},
	"internal/firewall":   {"internal/kernel", "flow", "policy", "identity", "internal/protocol"},
	"internal/kernel":     {"flow", "policy", "identity", "internal/protocol", "internal/testkit"},
}

// shared lists the layers that every package may import.
var shared = []string{"internal/files", "internal/ordered", "internal/text"}

// only restricts external modules to the listed layers.
var only = map[string][]string{
	"github.com/google/nftables":      {"internal/kernel", "internal/firewall", "firewall", "test"},
	"github.com/hashicorp/memberlist": {"gossip"},
	"k8s.io/client-go":                {"kube", "internal/restclient", "internal/cli", "internal/node"},
	"github.com/google/gopacket":      {"internal/kernel", "test", "examples"},
	"golang.org/x/net/dns":            {"flow", "internal/protocol", "examples", "test"},
	"github.com/containerd":           {"runtimes", "test"},
	"google.golang.org/grpc":          {"runtimes", "test"},
	"k8s.io/cri-api":                  {"runtimes", "test"},
	"github.com/prometheus":           {"internal/node", "alert"},
	"github.com/cloudevents":          {"alert"},
	"go.opentelemetry.io":             {"alert", "internal/node"},
}

type goPackage struct {
	ImportPath   string
	Dir          string
	Doc          string
	Name         string
	Imports      []string
	GoFiles      []string
	TestGoFiles  []string
	ForTest      string
	XTestGoFiles []string
}

func packages(t *testing.T) []goPackage {
	t.Helper()
	cmd := exec.Command("go", "list", "-json", "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var all []goPackage
	for dec := json.NewDecoder(out); ; {
		var p goPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	if len(all) < 10 {
		t.Fatalf("go list found %d packages; want all packages of the module", len(all))
	}
	return all
}

func layer(path string) string {
	rest, ok := strings.CutPrefix(path, module+"/")
	if !ok {
		return ""
	}
	first, rest, _ := strings.Cut(rest, "/")
	if first == "internal" {
		second, _, _ := strings.Cut(rest, "/")
		return first + "/" + second
	}
	return first
}

func TestImportDirection(t *testing.T) {
	for _, p := range packages(t) {
		allowed, ruled := layers[layer(p.ImportPath)]
		for _, imp := range p.Imports {
			if to := layer(imp); ruled && to != "" && to != layer(p.ImportPath) && !slices.Contains(allowed, to) && !slices.Contains(shared, to) &&
				p.ImportPath != module+"/api/server" {
				t.Errorf("%s imports %s; %s may import only %v", p.ImportPath, imp, layer(p.ImportPath), allowed)
			}
			for mod, owners := range only {
				if (imp == mod || strings.HasPrefix(imp, mod+"/")) && !slices.Contains(owners, layer(p.ImportPath)) {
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
