package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../../"

// pages are the README and all pages of the manual, by their path from the root of the repository.
func pages(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob(root + "docs/*/*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	all := map[string]string{}
	for _, f := range append(files, root+"README.md", root+"CONTRIBUTING.md") {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		all[strings.TrimPrefix(f, root)] = string(text)
	}
	return all
}

var (
	fence   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)|(?:src|srcset)="([^"]+)"`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	path    = regexp.MustCompile("`([a-z]+/[a-z0-9_./-]+[a-z])`")
)

// TestLinks: every link to a file of the repository, or to a heading, leads there, and the files that the text names
// in one of the repository's folders are there.
func TestLinks(t *testing.T) {
	all := pages(t)
	for page, text := range all {
		for _, m := range path.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
			folder, _, _ := strings.Cut(m[1], "/")
			if _, err := os.Stat(root + folder); err != nil || folder == "bin" || folder == "dist" {
				continue
			}
			if _, err := os.Stat(root + m[1]); err != nil {
				t.Errorf("%s names %s, which is not there", page, m[1])
			}
		}
		for _, m := range link.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
			target := m[1] + m[2]
			if strings.Contains(target, "://") {
				continue
			}
			file, anchor, _ := strings.Cut(target, "#")
			to := page
			if file != "" {
				to = filepath.Join(filepath.Dir(page), file)
			}
			if _, err := os.Stat(root + to); err != nil {
				t.Errorf("%s links to %s, which is not there", page, target)
			} else if anchor != "" && !anchors(all[to])[anchor] {
				t.Errorf("%s links to %s, which has no such heading", page, target)
			}
		}
	}
}

// anchors are the names that GitHub gives headings.
func anchors(text string) map[string]bool {
	all := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		name := regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(strings.ToLower(m[1]), "")
		all[strings.ReplaceAll(name, " ", "-")] = true
	}
	return all
}
