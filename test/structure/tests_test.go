package structure

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestPackagesAreCompiledOnce limits the packages that Go compiles again for the tests of another one. If a package has
// internal tests, that happens to every package between it and its external tests, such as all that lead to nodetest.
func TestPackagesAreCompiledOnce(t *testing.T) {
	const limit = 9
	var rebuilt []string
	for _, line := range lines(t, "go", "list", "-test", "-deps", "-f", "{{if .ForTest}}{{.ImportPath}}{{end}}", "./...") {
		path, test, _ := strings.Cut(strings.ReplaceAll(line, module, "."), " ")
		if test != "["+strings.TrimSuffix(path, "_test")+".test]" {
			rebuilt = append(rebuilt, path+" "+test)
		}
	}
	if len(rebuilt) > limit {
		t.Errorf("got %d packages that are compiled again, want at most %d; move the external tests of the packages in brackets "+
			"to a subfolder named integration:\n%s", len(rebuilt), limit, strings.Join(rebuilt, "\n"))
	}
}

// TestEachPackageHasOneTarget verifies that CI, which runs all of these groups, tests each package exactly once.
func TestEachPackageHasOneTarget(t *testing.T) {
	groupsOf := map[string][]string{}
	for _, name := range []string{"test", "test-programs", "engines"} {
		for _, dir := range lines(t, "scripts/packages.sh", name) {
			groupsOf[dir] = append(groupsOf[dir], name)
		}
	}
	for _, path := range lines(t, "go", "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", "./...") {
		if got := groupsOf["."+strings.TrimPrefix(path, module)]; len(got) != 1 {
			t.Errorf("%s is in the groups %v of scripts/packages.sh, want one", path, got)
		}
	}
}

// TestRaceDetectorHasTests verifies that no package of `make race` hides all of its tests from the detector.
func TestRaceDetectorHasTests(t *testing.T) {
	const format = `{{.Dir}}{{range .TestGoFiles}}	{{.}}{{end}}{{range .XTestGoFiles}}	{{.}}{{end}}`
	args := append([]string{"list", "-e", "-tags", "race", "-f", format}, lines(t, "scripts/packages.sh", "race")...)
	for _, line := range lines(t, "go", args...) {
		fields := strings.Split(line, "\t")
		dir, files := fields[0], fields[1:]
		hasTest := func(name string) bool {
			text, err := os.ReadFile(filepath.Join(dir, name))
			return err == nil && testFunction.Match(text)
		}
		if !slices.ContainsFunc(files, hasTest) {
			t.Errorf("%s has no test that runs under the race detector; move a small one out of the files with //go:build !race", dir)
		}
	}
}

var testFunction = regexp.MustCompile(`(?m)^func (Test|Fuzz)\w*\(\w+ \*testing\.[TF]\)`)

// lines returns the output of a command.
func lines(t *testing.T, name string, args ...string) []string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}
