package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

const exportsFile = "test/structure/testdata/exports.txt"

// TestExportsReference freezes the package-level names of the public packages. Once released, a name must stay.
func TestExportsReference(t *testing.T) {
	files, err := exec.Command("git", "ls-files", "*.go", ":!*_test.go", ":!*internal/*", ":!*testdata/*").Output()
	if err != nil {
		t.Fatalf("git ls-files: %v", err)
	}
	var got []string
	for _, file := range strings.Fields(string(files)) {
		top, _, _ := strings.Cut(file, "/")
		if !slices.Contains([]string{"test", "examples", "deploy"}, top) || path.Dir(file) == "test/lab" {
			got = append(got, exportedNames(t, file)...)
		}
	}
	slices.Sort(got)
	got = slices.Compact(got)

	golden, err := os.ReadFile(exportsFile)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Fields(string(golden))
	for _, name := range want {
		if !slices.Contains(got, name) {
			t.Errorf("%s was removed; keep it in deprecated.go, or delete it from %s if it was never released", name, exportsFile)
		}
	}
	for _, name := range got {
		if !*update && !slices.Contains(want, name) {
			t.Errorf("%s is newly exported; move it to an internal package, or accept it with: make docs", name)
		}
	}

	if *update && !t.Failed() {
		if err := os.WriteFile(exportsFile, []byte(strings.Join(got, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// exportedNames returns the functions, types, constants and variables that other programs can import from a file.
func exportedNames(t *testing.T, file string) (names []string) {
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	add := func(idents ...*ast.Ident) {
		for _, ident := range idents {
			if ident.IsExported() && parsed.Name.Name != "main" {
				names = append(names, path.Dir(file)+"."+ident.Name)
			}
		}
	}

	ast.Inspect(parsed, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.File, *ast.GenDecl:
			return true
		case *ast.TypeSpec:
			add(node.Name)
		case *ast.ValueSpec:
			add(node.Names...)
		case *ast.FuncDecl:
			if node.Recv == nil {
				add(node.Name)
			}
		}
		return false
	})
	return names
}
