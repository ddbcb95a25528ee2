package structure

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var update = flag.Bool("update", false, "write the generated part of docs/contributing/packages.md")

// TestPackageReference verifies that the package reference lists every package with its synopsis and allowed imports.
func TestPackageReference(t *testing.T) {
	link := regexp.MustCompile(`\[(\w[\w.]*)\]`)
	page := "| package | what it does | may import |\n|---|---|---|\n"
	for _, p := range packages(t) {
		path, ours := strings.CutPrefix(p.ImportPath, module+"/")
		if !ours || strings.HasPrefix(path, "test/") || strings.HasPrefix(path, "examples/") || len(p.GoFiles) == 0 {
			continue
		}
		may := "all"
		if allowed, ruled := layers[layer(p.ImportPath)]; ruled {
			may = strings.Join(allowed, ", ")
		}
		_, does, _ := strings.Cut(strings.TrimSuffix(link.ReplaceAllString(p.Doc, "$1"), "."), " ")
		_, does, _ = strings.Cut(does, " ") // "Package name"
		page += fmt.Sprintf("| `%s` | %s | %s |\n", path, does, may)
	}
	manual.Generated(t, "docs/contributing/packages.md", "go test . -run TestPackageReference -update", page, *update)
}

// TestDesignNamesTheCode verifies that the files and functions that docs/contributing/design.md names exist.
func TestDesignNamesTheCode(t *testing.T) {
	page, err := os.ReadFile("docs/contributing/design.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := regexp.MustCompile("`([a-z_/]+\\.go)`(?: `(\\w+)`)?").FindAllStringSubmatch(string(page), -1)
	if len(steps) < 20 {
		t.Errorf("docs/contributing/design.md names %d places in the code; want its two tables", len(steps))
	}
	for _, s := range steps {
		src, err := os.ReadFile(s[1])
		if err != nil {
			t.Errorf("docs/contributing/design.md: %v", err)
		} else if s[2] != "" && !regexp.MustCompile(`(?m)^func (\([^)]*\) )?`+s[2]+`\(`).Match(src) {
			t.Errorf("docs/contributing/design.md: %s has no function %s", s[1], s[2])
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
