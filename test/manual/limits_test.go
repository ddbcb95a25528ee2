package manual

import (
	"flag"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	manual "github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var update = flag.Bool("update", false, "write the generated parts of pages under docs/")

// limits are bounds that a user can meet: where the constant is, its name, its unit, and what is bounded.
var limits = []struct{ dir, name, unit, what, then string }{
	{"policy", "maxNodes", "", "values of one policy", "refused"},
	{"internal/model", "MaxPolicyBytes", "bytes", "policies of one request", "refused"},
	{"internal/model", "MaxPolicies", "", "policies and shadows of a node", "refused"},
	{"internal/model", "MaxCopies", "", "CIDRs of [large groups](policy.md#address-groups) that the workloads of a node copy", "refused"},
	{"internal/node", "maxGenerations", "", "generations of the policy history", "the oldest is removed"},
	{"internal/node", "maxPolicyHistory", "bytes", "size of the policy history", "the oldest generation is removed"},
	{"internal/node", "maxObjectChanges", "", "changes in the Kubernetes API that can be undone", "the oldest is forgotten"},
	{"internal/node", "maxObjectHistoryBytes", "bytes", "size of those changes", "the oldest is forgotten"},
	{"internal/node", "maxWorkloads", "", "workloads of a node", "a container does not start"},
	{"internal/node", "maxSharedEdges", "", "calls that a node publishes by gossip", "the rest goes to the archive"},
	{"internal/node/learn/learned/archive", "maxEdges", "", "calls in the [archive](../concepts/learning.md#retention)", "the least recently used are removed; previews are incomplete"},
	{"internal/node", "maxShadowEdges", "", "differing calls kept for one shadow", "counted only"},
	{"internal/node", "maxTaps", "", "connections whose protocol is read at once", "not read"},
	{"internal/node", "maxUnsentBytes", "bytes", "alerts that wait for one receiver", "the oldest is lost, and counted"},
	{"internal/node/share/kubesync", "maxKeptReferences", "", "webhooks and declared calls that are kept while the Kubernetes API fails to list them", "further ones are missing until a list succeeds"},
	{"internal/node", "alertsKept", "", "alerts that a node lists", "the oldest is removed; the alert log has it"},
	{"gossip", "maxStatesBytes", "bytes", "workloads of the other nodes, and separately their [calls](cluster.md#shared-calls)", "further ones are refused, with an alert"},
	{"gossip", "maxNodes", "", "members of a cluster", "refused"},
}

// inputLimits are those of the files that a command reads.
var inputLimits = []struct{ dir, name, unit, what string }{
	{"internal/text/manifest", "MaxFileBytes", "bytes", "one file of manifests or policies"},
	{"internal/text/manifest", "MaxInputBytes", "bytes", "all such files, counting policies three times; a daemon, a cluster, `--out`, `exposure` and `policy simulate` take [fewer](#other-limits)"},
	{"internal/text/manifest", "maxInputObjects", "", "their objects"},
	{"internal/text/manifest", "maxInputValues", "", "their values"},
	{"internal/text/manifest", "maxObjectValues", "", "values of one object, or of one item of a list"},
	{"internal/cli/release", "maxComposeFile", "bytes", "the files of a Compose project, or one that they refer to"},
	{"internal/cli/release", "maxComposeValues", "", "values of one Compose file, as in Compose"},
	{"internal/cli/release", "maxComposeServices", "", "services of a Compose project"},
	{"internal/cli", "maxProbesFile", "bytes", "a file of `--probes` or `--flows`"},
	{"internal/cli", "maxImport", "bytes", "a file of `flows import`"},
	{"internal/cli", "maxLintConfig", "bytes", "the configuration of `policy lint`"},
	{"internal/cli", "MaxKeyFile", "bytes", "a file of keys"},
}

// TestLimits: docs/reference/configuration.md has the values that the code has.
func TestLimits(t *testing.T) {
	all := constants(t)
	page := "| limit | value | beyond it |\n|---|---|---|\n"
	for _, l := range limits {
		page += fmt.Sprintf("| %s | %s | %s |\n", l.what, inUnit(constantOf(t, all, l.dir, l.name), l.unit), l.then)
	}
	manual.Generated(t, root+"docs/reference/configuration.md", "go test ./test/manual -run TestLimits -update", page, *update)

	page = "| limit | value |\n|---|---|\n"
	for _, l := range inputLimits {
		page += fmt.Sprintf("| %s | %s |\n", l.what, inUnit(constantOf(t, all, l.dir, l.name), l.unit))
	}
	manual.Generated(t, root+"docs/reference/configuration.md", "go test ./test/manual -update -run TestLimits", page, *update)
}

func inUnit(n int64, unit string) string {
	if unit == "bytes" {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return commas(n)
}

func commas(n int64) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// constantOf finds an integer constant and works out its value. Where several packages have one of that name, it is
// that of the folder.
func constantOf(t *testing.T, all map[string]map[string]int64, folder, name string) int64 {
	t.Helper()
	found := maps.Clone(all[strings.ToLower(name)])
	if len(found) > 1 {
		maps.DeleteFunc(found, func(file string, _ int64) bool { return !strings.HasPrefix(file, root+folder+"/") })
	}
	if len(found) != 1 {
		t.Fatalf("%d constants %s in %s, want one; correct the list of limits", len(found), name, folder)
	}
	for _, v := range found {
		return v
	}
	return 0
}

// constants are the integer constants of all packages but tests, by name in lower case and by file.
func constants(t *testing.T) map[string]map[string]int64 {
	t.Helper()
	all := map[string]map[string]int64{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains([]string{"test", "node_modules", ".git", ".cache", "bin", "dist"}, d.Name()) {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, d := range file.Decls {
			consts, ok := d.(*ast.GenDecl)
			if !ok || consts.Tok != token.CONST {
				continue
			}
			for _, s := range consts.Specs {
				c := s.(*ast.ValueSpec)
				if len(c.Values) != 1 {
					continue
				}
				if v, exact := constant.Int64Val(valueOf(c.Values[0])); exact {
					name := strings.ToLower(c.Names[0].Name)
					if all[name] == nil {
						all[name] = map[string]int64{}
					}
					all[name][path] = v
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func valueOf(e ast.Expr) constant.Value {
	switch e := e.(type) {
	case *ast.BasicLit:
		return constant.ToInt(constant.MakeFromLiteral(e.Value, e.Kind, 0))
	case *ast.BinaryExpr:
		x, y := valueOf(e.X), valueOf(e.Y)
		if n, exact := constant.Uint64Val(y); exact && e.Op == token.SHL {
			return constant.Shift(x, e.Op, uint(n))
		}
		return constant.BinaryOp(x, e.Op, y)
	}
	return constant.MakeUnknown()
}
