package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"testing"
)

// Fields are the fields of a struct type, in the order of the file that declares it.
func Fields(t testing.TB, file, name string) []*ast.Field {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	if o := f.Scope.Lookup(name); o != nil {
		if s, ok := o.Decl.(*ast.TypeSpec).Type.(*ast.StructType); ok {
			return s.Fields.List
		}
	}
	t.Fatalf("%s: no struct %s", file, name)
	return nil
}
