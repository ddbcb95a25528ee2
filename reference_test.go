package house

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var update = flag.Bool("update", false, "write the generated part of docs/packages.md")

// TestPackageReference: docs/packages.md lists every package with what its comment says first, and what it may import.
func TestPackageReference(t *testing.T) {
	link := regexp.MustCompile(`\[(\w[\w.]*)\]`)
	page := "| package | what it does | may import |\n|---|---|---|\n"
	for _, p := range packages(t) {
		path, ours := strings.CutPrefix(p.ImportPath, module+"/")
		if !ours || strings.HasPrefix(path, "test/") || strings.HasPrefix(path, "examples/") || len(p.GoFiles) == 0 {
			continue
		}
		may := "all"
		if allowed, ruled := rooms[room(p.ImportPath)]; ruled {
			may = strings.Join(allowed, ", ")
		}
		_, does, _ := strings.Cut(strings.TrimSuffix(link.ReplaceAllString(p.Doc, "$1"), "."), " ")
		_, does, _ = strings.Cut(does, " ") // "Package name"
		page += fmt.Sprintf("| `%s` | %s | %s |\n", path, does, may)
	}
	manual.Generated(t, "docs/packages.md", "go test . -run TestPackageReference -update", page, *update)
}
