//go:build !race

package firewall

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/kernelprofile"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var updateReference = flag.Bool("update", false, "rewrite the generated part of the manual")

// facility matches the names in package unix for netlink protocols, subsystems of netfilter, optional system calls and
// optional socket families.
var facility = regexp.MustCompile(`^(NFNL_SUBSYS_|SYS_(BPF|MEMBARRIER|IO_URING|PERF|FANOTIFY|USERFAULTFD|LANDLOCK|SECCOMP|KCMP)|AF_(PACKET|XDP|ALG|VSOCK)$|NETLINK_(ROUTE|NETFILTER|GENERIC|XFRM|AUDIT|CONNECTOR|\w+_DIAG)$)`)

// usesOfKernel returns the expressions that a file builds, and the facilities that it names.
func usesOfKernel(file *ast.File) (uses []string) {
	nameIn := func(pkg string, n ast.Node) string {
		if s, ok := n.(*ast.SelectorExpr); ok && fmt.Sprint(s.X) == pkg {
			return s.Sel.Name
		}
		return ""
	}
	addExpression := func(typ ast.Node) {
		switch name := nameIn("expr", typ); name {
		case "":
		case "Verdict":
			uses = append(uses, "immediate")
		default:
			uses = append(uses, strings.ToLower(name))
		}
	}

	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CompositeLit:
			addExpression(n.Type)
		case *ast.CallExpr:
			if fmt.Sprint(n.Fun) == "new" {
				addExpression(n.Args[0])
			}
			if len(n.Args) == 2 && nameIn("unix", n.Args[0]) == "NFTA_EXPR_NAME" { // encoded without the library
				name := "an expression whose name is not a literal"
				if literal, ok := n.Args[1].(*ast.BasicLit); ok {
					name, _ = strconv.Unquote(literal.Value)
				}
				uses = append(uses, name)
			}
		case *ast.SelectorExpr:
			if name := nameIn("unix", n); facility.MatchString(name) {
				uses = append(uses, name)
			}
		}
		return true
	})
	return uses
}

// The test reads the source, and so covers the rules that no other test builds.
func TestKernelTableIsComplete(t *testing.T) {
	t.Parallel()
	listed := map[string]bool{}
	for _, f := range kernelTable {
		if f.partOf != "" && !listed[f.partOf] {
			t.Errorf("%s is part of %s, which is not listed before it", f.name, f.partOf)
		}
		for _, name := range append([]string{f.name}, f.covers...) {
			listed[name] = true
		}
	}

	notShipped := []string{"test", "examples", "web", "deploy", "internal/lab", "internal/testkit", "internal/kernel/kerneltest"}
	used := map[string]string{}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, "../")
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != ".." && (slices.Contains(notShipped, name) || strings.HasPrefix(name, ".")):
			return filepath.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err == nil {
			for _, use := range usesOfKernel(file) {
				used[use] = name
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, use := range slices.Sorted(maps.Keys(used)) {
		if !listed[use] {
			t.Errorf("%s uses %s; add it to kernelTable, with its option, probe and consequence", used[use], use)
		}
	}
	for _, f := range kernelTable {
		for _, name := range f.covers {
			if used[name] == "" {
				t.Errorf("%s covers %s, which nothing uses", f.name, name)
			}
		}
	}
}

func TestUsesOfKernel(t *testing.T) {
	t.Parallel()
	const source = `package p
var _ = []expr.Any{&expr.Fib{}, new(expr.Hash), &expr.Verdict{}}
func f() { a.Name(unix.NFTA_EXPR_NAME, "dup"); open(unix.NETLINK_XFRM, unix.NETLINK_CAP_ACK) }`
	file, err := parser.ParseFile(token.NewFileSet(), "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := usesOfKernel(file), []string{"fib", "hash", "immediate", "dup", "NETLINK_XFRM"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestKernelReference(t *testing.T) {
	var page strings.Builder
	row := func(cells ...string) { fmt.Fprintf(&page, "| %s |\n", strings.Join(cells, " | ")) }
	table := func(heading string, columns ...string) {
		fmt.Fprintf(&page, "%s\n", heading)
		row(columns...)
		fmt.Fprintf(&page, "%s|\n", strings.Repeat("|---", len(columns)))
	}

	table("## Platforms", "platform", "kernel", "lacks", "evidence")
	for _, p := range kernelprofile.All {
		row(p.Platforms, p.Release, lackedFeatures(t, p), p.Evidence)
	}
	table("\n## Required features", "name", "feature", "option", "needed")
	for i, f := range kernelTable {
		if i > 0 && f.absence != refused && kernelTable[i-1].absence == refused {
			table("\n## Optional features", "name", "feature", "option", "without it")
		}
		row("`"+f.name+"`", f.title, f.option, f.effect)
	}
	manual.Generated(t, "../docs/reference/kernels.md", "go test ./firewall -run TestKernelReference -update", page.String(), *updateReference)
}

// lackedFeatures names the features that a profile lacks and Bulkhead uses.
func lackedFeatures(t *testing.T, p kernelprofile.Profile) string {
	var names []string
	for name := range strings.FieldsFuncSeq(p.Without, func(r rune) bool { return r == ',' }) {
		i := slices.IndexFunc(kernelTable, func(f kernelFeature) bool { return f.name == name })
		switch {
		case slices.Contains(avoidedFeatures, name):
		case i < 0:
			t.Errorf("%s lacks %q, which is not in kernelTable", p.Platforms, name)
		case kernelTable[i].absence == refused:
			return "`" + name + "`: **refused**"
		default:
			names = append(names, "`"+name+"`")
		}
	}
	return strings.Join(names, ", ")
}
