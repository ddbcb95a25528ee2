// Package house holds the rules of the house that no compiler checks: which room may import which,
// one package comment a package, and a repository that speaks only of itself.
package house

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

const module = "github.com/bulkhead-firewall/bulkhead"

// rooms lists for each room the rooms of ours that it may import. A room that is not listed may
// import all of them: commands, the daemon, examples and tests stand on top.
var rooms = map[string][]string{
	"identity": {},
	"policy":   {"identity", "internal/servicename"},
	"flow":     {"policy", "identity", "internal/servicename"},
	"alert":    {"flow", "policy", "identity", "internal/aligned"},
	"firewall": {"internal/kernel", "flow", "policy", "identity", "internal/protocol"},
	"kube":     {"policy", "identity", "internal/protocol"},
	"api":      {},
	"cni":      {"api"},
	"web":      {"api", "policy"}, // the schema of policies, for the editor
	"runtimes": {},
	"holder":   {},
	"gossip":   {},

	"internal/aligned":  {},
	"internal/text":     {},
	"internal/files":    {"api"},
	"internal/protocol": {"identity"},
	"internal/kernel":   {"flow", "policy", "identity", "internal/protocol", "internal/testkit"},
}

// shared are the packages that every room may import: they know none of ours.
var shared = []string{"internal/files", "internal/text"}

// only says which outside modules belong to one room alone.
var only = map[string][]string{
	"github.com/google/nftables":      {"internal/kernel", "firewall", "test"},
	"github.com/hashicorp/memberlist": {"gossip"},
	"k8s.io/client-go":                {"kube", "internal/cli", "internal/node"},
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
		t.Fatalf("go list found %d packages; want the whole house", len(all))
	}
	return all
}

func room(path string) string {
	rest, ok := strings.CutPrefix(path, module+"/")
	if !ok {
		return ""
	}
	first, rest, _ := strings.Cut(rest, "/")
	if first == "internal" { // each package in there is a room of its own
		second, _, _ := strings.Cut(rest, "/")
		return first + "/" + second
	}
	return first
}

func TestImportsPointOneWay(t *testing.T) {
	for _, p := range packages(t) {
		allowed, ruled := rooms[room(p.ImportPath)]
		for _, imp := range p.Imports {
			if to := room(imp); ruled && to != "" && to != room(p.ImportPath) && !contains(allowed, to) && !contains(shared, to) &&
				p.ImportPath != module+"/api/server" {
				t.Errorf("%s imports %s; %s may import only %v", p.ImportPath, imp, room(p.ImportPath), allowed)
			}
			for mod, owners := range only {
				if (imp == mod || strings.HasPrefix(imp, mod+"/")) && !contains(owners, room(p.ImportPath)) {
					t.Errorf("%s imports %s, which belongs to %v", p.ImportPath, imp, owners)
				}
			}
		}
	}
}

func TestOnePackageComment(t *testing.T) {
	comment := regexp.MustCompile(`(?m)^(// Package |// Command |/\*\nPackage |// Program )`)
	for _, p := range packages(t) {
		n := 0
		for _, f := range p.GoFiles {
			src, err := os.ReadFile(p.Dir + "/" + f)
			if err != nil {
				t.Fatal(err)
			}
			head, _, _ := strings.Cut("\n"+string(src), "\npackage ")
			if comment.MatchString(head) {
				n++
			}
		}
		if len(p.GoFiles) > 0 && n != 1 {
			t.Errorf("%s has %d package comments, want 1", p.ImportPath, n)
		}
	}
}

// TestOneGoroutine: what scripts/test.sh runs without the race detector starts no goroutine.
func TestOneGoroutine(t *testing.T) {
	start := regexp.MustCompile(`(?m)^\s*(defer )?go [\w.]+[({\[]|t\.Parallel\(|\.Go\(|AfterFunc\(`)
	files, err := exec.Command("git", "ls-files", "flow/*.go", "policy/*.go").Output()
	if err != nil || len(files) == 0 {
		t.Fatalf("git ls-files: %q, %v", files, err)
	}
	for _, f := range strings.Fields(string(files)) {
		if src, err := os.ReadFile(f); err == nil && start.Match(src) {
			t.Errorf("%s: %q starts a goroutine; take its package out of scripts/test.sh", f, start.Find(src))
		}
	}
}

// TestSpeaksOfItself keeps paths of somebody's machine out of what is committed.
func TestSpeaksOfItself(t *testing.T) {
	const foreign = `\b(THREATS|PAINS|ARCHITECTURE)\b|/work/(main|shared|notes)|proxy\.golang\.org|deb\.debian\.org|/root/go/`
	out, err := exec.Command("git", "grep", "-nE", foreign, "--", ":!house_test.go").CombinedOutput()
	var none *exec.ExitError
	if len(out) > 0 || !errors.As(err, &none) || none.ExitCode() != 1 {
		t.Errorf("git grep: %v: want no line, got\n%s", err, out)
	}
}

// TestDesignNamesTheCode keeps the steps of docs/design.md at functions that are there.
func TestDesignNamesTheCode(t *testing.T) {
	page, err := os.ReadFile("docs/design.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := regexp.MustCompile("`([a-z_/]+\\.go)`(?: `(\\w+)`)?").FindAllStringSubmatch(string(page), -1)
	if len(steps) < 20 {
		t.Errorf("docs/design.md names %d places in the code; want its two tables", len(steps))
	}
	for _, s := range steps {
		src, err := os.ReadFile(s[1])
		if err != nil {
			t.Errorf("docs/design.md: %v", err)
		} else if s[2] != "" && !regexp.MustCompile(`(?m)^func (\([^)]*\) )?`+s[2]+`\(`).Match(src) {
			t.Errorf("docs/design.md: %s has no function %s", s[1], s[2])
		}
	}
}

func contains(list []string, s string) bool {
	for _, x := range list {
		if x == s {
			return true
		}
	}
	return false
}
