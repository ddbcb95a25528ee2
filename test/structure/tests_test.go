package structure

import (
	"os/exec"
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
