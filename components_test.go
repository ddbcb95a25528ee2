package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// components lists the packages under internal/node. Each may import only those before it.
var components = []string{
	"health", "routine", "telemetry", "heaplimit", "feed", "lastgood", "fanout",
	"config", "store", "auditing", "env", "procinfo", "hostnet", "delivery",
	"desired",
	"netsetup",
	"dataplane", "protection",
	"attach",
	"learned", "observe",
	"shadow",
	"alerting",
	"kubesync",
	"cluster",
	"publish", "tracing", "httpserve", "query", "policystatus", "webhook", "uninstall", "nodetest",
}

// component returns the component that a package belongs to, or "".
func component(importPath string) string {
	rest, ok := strings.CutPrefix(importPath, module+"/internal/node/")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return name
}

func TestComponentOrder(t *testing.T) {
	for _, p := range packages(t) {
		name := component(p.ImportPath)
		rank := slices.Index(components, name)
		if name != "" && rank < 0 {
			t.Errorf("%s is not in the list of components", p.ImportPath)
		}
		for _, imp := range p.Imports {
			if name != "" && slices.Index(components, component(imp)) > rank {
				t.Errorf("%s imports the later component %s; use a hook", p.ImportPath, imp)
			}
			if strings.HasPrefix(imp, module+"/internal/node/learn/learned/") && name != "learned" {
				t.Errorf("%s imports %s; only package learned may use the archive", p.ImportPath, imp)
			}
			if strings.HasPrefix(imp, "go.etcd.io/bbolt") && name != "store" {
				t.Errorf("%s imports %s; only the store may", p.ImportPath, imp)
			}
		}
	}
}

// TestComponentLocks verifies that no component exports a mutex, so that only its owner can take it.
func TestComponentLocks(t *testing.T) {
	for _, p := range packages(t) {
		if component(p.ImportPath) == "" {
			continue
		}
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for n := range ast.Preorder(file) {
				f, ok := n.(*ast.Field)
				if ok && strings.HasSuffix(types.ExprString(f.Type), "Mutex") && (len(f.Names) == 0 || f.Names[0].IsExported()) {
					t.Errorf("%s exports a mutex", path.Join(p.ImportPath, name))
				}
			}
		}
	}
}
