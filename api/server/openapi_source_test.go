package server_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// route is one path and method as a handler serves it.
type route struct {
	method, path string
	call         string   // the client's method for it
	query        []string // parameters that it takes
}

// source is what is read from the code of packages.
type source struct {
	constants map[string]string // "PathStatus": "/v1/status"
	comments  map[string]string // "Client.Status", "Edge", "Edge.Client"
	queries   map[string][]string
	routes    []route
}

func readSource(t *testing.T, folders ...string) *source {
	c := &source{constants: map[string]string{}, comments: map[string]string{}, queries: map[string][]string{}}
	var files []*ast.File
	for _, folder := range folders {
		names, err := filepath.Glob(filepath.Join(folder, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
			c.declarations(f)
		}
	}
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && nameOf(call.Fun) == "HandleFunc" {
				c.route(call)
			}
			return true
		})
	}
	slices.SortFunc(c.routes, func(a, b route) int { return strings.Compare(a.path+a.method, b.path+b.method) })
	return c
}

func (c *source) declarations(f *ast.File) {
	for _, decl := range f.Decls {
		switch d := decl.(type) {
		case *ast.FuncDecl:
			if d.Recv == nil {
				continue
			}
			if star, ok := d.Recv.List[0].Type.(*ast.StarExpr); ok {
				c.comments[nameOf(star.X)+"."+d.Name.Name] = sentence(d.Doc)
				c.queries[d.Name.Name] = parameters(d.Body)
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch s := spec.(type) {
				case *ast.ValueSpec:
					if len(s.Values) == 1 {
						c.constants[s.Names[0].Name] = unquote(s.Values[0])
					}
				case *ast.TypeSpec:
					c.comments[s.Name.Name] = sentence(s.Doc, d.Doc)
					if fields, ok := s.Type.(*ast.StructType); ok {
						for _, field := range fields.Fields.List {
							for _, name := range field.Names {
								c.comments[s.Name.Name+"."+name.Name] = sentence(field.Comment, field.Doc)
							}
						}
					}
				}
			}
		}
	}
}

// route reads m.HandleFunc("GET "+api.PathStatus, serveGet(s, b.Status)), and the same with a method of the server
// in the second place.
func (c *source) route(call *ast.CallExpr) {
	pattern, ok := call.Args[0].(*ast.BinaryExpr)
	if !ok {
		return // what is nobody's
	}
	r := route{method: strings.TrimSpace(unquote(pattern.X)), path: c.constants[nameOf(pattern.Y)]}
	switch handler := call.Args[1].(type) {
	case *ast.CallExpr: // serveGet, serveJSON
		r.call = nameOf(handler.Args[len(handler.Args)-1])
	case *ast.SelectorExpr: // s.flows serves Flows
		r.call = strings.ToUpper(handler.Sel.Name[:1]) + handler.Sel.Name[1:]
		if r.call == "Cni" {
			r.call = "CNI"
		}
		r.query = c.queries[handler.Sel.Name]
	}
	c.routes = append(c.routes, r)
}

// parameters are those that a handler hands to parseQuery.
func parameters(body *ast.BlockStmt) (out []string) {
	if body == nil {
		return nil
	}
	ast.Inspect(body, func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok && nameOf(call.Fun) == "parseQuery" {
			for _, a := range call.Args[1:] {
				out = append(out, unquote(a))
			}
		}
		return true
	})
	return out
}

func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// sentence is the first comment that says something, on one line.
func sentence(groups ...*ast.CommentGroup) string {
	for _, g := range groups {
		if text := strings.Join(strings.Fields(g.Text()), " "); text != "" {
			return text
		}
	}
	return ""
}
