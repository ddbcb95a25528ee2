//go:build !race

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestOtherPlatforms type-checks the kubectl plugin for the systems that only a release builds. To stay far cheaper
// than a build, it skips the function bodies of other modules.
func TestOtherPlatforms(t *testing.T) {
	const module = "github.com/bulkhead-firewall/bulkhead"
	wd, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	root := strings.TrimSuffix(wd, "cmd/bulkhead")
	for _, system := range []string{"darwin", "windows"} {
		loaded, err := packages.Load(&packages.Config{
			Mode: packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
			Env:  append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0"),
			ParseFile: func(fset *token.FileSet, name string, src []byte) (*ast.File, error) {
				f, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
				for _, d := range f.Decls {
					if fn, ok := d.(*ast.FuncDecl); ok && !strings.HasPrefix(name, root) {
						fn.Body = nil
					}
				}
				return f, err
			},
		}, ".")
		if err != nil || len(loaded) != 1 || len(loaded[0].Syntax) == 0 {
			t.Fatalf("%s: %v", system, err)
		}
		packages.Visit(loaded, nil, func(p *packages.Package) {
			for _, e := range p.Errors {
				if e.Kind != packages.TypeError || strings.HasPrefix(p.PkgPath, module) {
					t.Errorf("%s: %v", system, e)
				}
			}
		})
	}
}
