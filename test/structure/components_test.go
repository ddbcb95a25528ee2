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

// stage is a folder of internal/node: a group of the daemon's components.
type stage struct {
	name    string
	purpose string
	uses    []string // the other stages that its components may import
}

// stages lists the groups of components. Only serve and the wiring import the optional features.
var stages = []stage{
	{"platform", "services that every component needs", nil},
	{"enforce", "turns policies and containers into rules", []string{"platform"}},
	{"learn", "turns flow records into edges", []string{"platform", "enforce"}},
	{"detect", "raises and delivers alerts", []string{"platform", "enforce", "learn"}},
	{"share", "exchanges state with Kubernetes and other nodes", []string{"platform", "enforce", "learn", "detect"}},
	{"features", "optional work that the core does not depend on", []string{"platform", "enforce", "learn", "detect", "share"}},
	{"serve", "answers API and HTTP requests", []string{"platform", "enforce", "learn", "detect", "share", "features"}},
}

// stageOf returns the folder of internal/node that contains a package, or "".
func stageOf(importPath string) string {
	rest, ok := strings.CutPrefix(importPath, module+"/internal/node/")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return name
}

func TestStageImports(t *testing.T) {
	for _, p := range packages(t) {
		name := stageOf(p.ImportPath)
		if name == "" || name == "nodetest" {
			continue
		}
		i := slices.IndexFunc(stages, func(s stage) bool { return s.name == name })
		if i < 0 {
			t.Errorf("%s belongs to no stage; move it into one", p.ImportPath)
			continue
		}
		for _, imp := range p.Imports {
			if to := stageOf(imp); to != "" && to != name && !slices.Contains(stages[i].uses, to) {
				t.Errorf("%s imports %s, but %s may use only %v; use a hook", p.ImportPath, imp, name, stages[i].uses)
			}
		}
	}
}

// TestExclusiveImports verifies that the archive and the database each have one owner.
func TestExclusiveImports(t *testing.T) {
	owners := map[string]string{
		module + "/internal/node/learn/learned/archive": module + "/internal/node/learn/learned",
		"go.etcd.io/bbolt": module + "/internal/node/platform/store",
	}
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			if owner, owned := owners[imp]; owned && stageOf(p.ImportPath) != "" && p.ImportPath != owner {
				t.Errorf("%s imports %s; only %s may", p.ImportPath, imp, owner)
			}
		}
	}
}

// TestComponentLocks verifies that no component exports a mutex, so that only its owner can take it.
func TestComponentLocks(t *testing.T) {
	for _, p := range packages(t) {
		if stageOf(p.ImportPath) == "" {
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
