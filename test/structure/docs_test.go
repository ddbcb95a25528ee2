package structure

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var update = flag.Bool("update", false, "write the generated part of docs/contributing/packages.md")

// TestPackageReference verifies that the package reference has every layer and stage with its allowed imports.
func TestPackageReference(t *testing.T) {
	all := packages(t)
	page := "## The stages of the daemon\nThese are the folders of `internal/node`.\n\n"
	page += "| stage | purpose | components | may import |\n|---|---|---|---|\n"
	for _, s := range stages {
		components := subpackages(all, "internal/node/"+s.name)
		page += fmt.Sprintf("| `%s` | %s | %s | %s |\n", s.name, s.purpose, components, listOrNone(s.uses))
	}
	for _, g := range groups {
		page += "\n## " + g.title + "\n| folder | contents | may import |\n|---|---|---|\n"
		for _, rule := range g.layers {
			page += fmt.Sprintf("| `%s` | %s | %s |\n", rule.name, contents(all, rule.name), listOrNone(rule.uses))
		}
	}
	manual.Generated(t, "docs/contributing/packages.md", "go test ./test/structure -run TestPackageReference -update", page, *update)
}

func listOrNone(names []string) string {
	return cmp.Or(strings.ReplaceAll(strings.Join(names, ", "), "internal/", ""), "none")
}

// contents returns the synopsis of the package in a folder, and the names of the packages below it.
func contents(all []goPackage, folder string) string {
	below := subpackages(all, strings.TrimSuffix(folder, "/*"))
	i := slices.IndexFunc(all, func(p goPackage) bool { return p.ImportPath == module+"/"+folder })
	if i < 0 {
		return below
	}
	synopsis := regexp.MustCompile(`\[(\w[\w.]*)\]`).ReplaceAllString(all[i].Doc, "$1")
	synopsis = strings.SplitN(strings.TrimSuffix(synopsis, "."), " ", 3)[2] // after "Package name"
	if _, separate := ruleOf(folder + "/*"); separate || below == "" {
		return synopsis
	}
	return synopsis + "; also " + below
}

// subpackages lists the direct subfolders of a folder that contain packages.
func subpackages(all []goPackage, folder string) string {
	var names []string
	for _, p := range all {
		if rest, below := strings.CutPrefix(p.ImportPath, module+"/"+folder+"/"); below {
			name, _, _ := strings.Cut(rest, "/")
			names = append(names, "`"+name+"`")
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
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
