package manual

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

const (
	writePolicyGuide = "docs/guides/write-policy.md"
	recipesGuide     = "docs/guides/recipes.md"
	istioGuide       = "docs/guides/istio.md"

	guideFiles  = "test/manual/testdata/"
	recipeFiles = "examples/policies/recipes/"
	istioFiles  = "examples/policies/istio/"
)

// examples lists the guides whose YAML comes from files.
var examples = []struct {
	page   string
	dir    string   // in which the commands of the page run
	quotes []string // the file of each YAML block, in the order of the page
	checks int      // the number of commands that lint or test policies
}{
	{
		page: writePolicyGuide, dir: guideFiles, checks: 2,
		quotes: []string{guideFiles + "network/db.yaml", guideFiles + "network/db.policytest", guideFiles + "network-workflow.yml"},
	},
	{
		page: recipesGuide, checks: 3,
		quotes: []string{
			recipeFiles + "deny-metadata.yaml", recipeFiles + "managed-database.yaml",
			recipeFiles + "exempt-from-enforcement.yaml", recipeFiles + "exempt-from-global-policy.yaml",
			recipeFiles + "slack-host.yaml", recipeFiles + "slack-values.yaml",
		},
	},
	{
		page: istioGuide, checks: 1,
		quotes: []string{istioFiles + "ambient-values.yaml", istioFiles + "sidecar.yaml", istioFiles + "ambient.yaml"},
	},
}

// TestExamplesEqualTheirFiles verifies that each YAML block of these guides is the file that the tests run.
func TestExamplesEqualTheirFiles(t *testing.T) {
	for _, e := range examples {
		var want []string
		for _, file := range e.quotes {
			want = append(want, readExample(t, file))
		}
		if diff := cmp.Diff(want, blocksOf(t, e.page, "yaml")); diff != "" {
			t.Errorf("%s (-files +page):\n%s", e.page, diff)
		}
	}
}

// TestExampleOutput runs the commands that lint or test policies, and compares their output with the page. These
// commands only read files, and send no packets.
func TestExampleOutput(t *testing.T) {
	for _, e := range examples {
		checks := 0
		for _, session := range blocksOf(t, e.page, "console") {
			command, want, _ := strings.Cut(strings.TrimPrefix(session, "$ "), "\n")
			if !isPolicyCheck(command) {
				continue
			}
			checks++
			if got, code := runProgram(t, root+e.dir, command); got != want || code != 0 {
				t.Errorf("%s: %s: exit code %d, output:\n%swant:\n%s", e.page, command, code, got, want)
			}
		}
		if checks != e.checks {
			t.Errorf("%s has %d commands that lint or test, want %d", e.page, checks, e.checks)
		}
	}
}

// TestExamplesPassLint lints each policy of the recipes, and those for Istio.
func TestExamplesPassLint(t *testing.T) {
	tests, err := filepath.Glob(root + recipeFiles + "*.policytest")
	if err != nil || len(tests) == 0 {
		t.Fatalf("no recipes: %v", err)
	}
	inputs := []string{istioFiles}
	for _, test := range tests {
		name := strings.TrimSuffix(filepath.Base(test), ".policytest")
		inputs = append(inputs, recipeFiles+name+".yaml -f examples/policies/inventory")
	}
	for _, input := range inputs {
		if out, code := runProgram(t, root, "bulkhead policy lint --fail-on note -f "+input); code != 0 {
			t.Errorf("%s: exit code %d\n%s", input, code, out)
		}
	}
}

// TestExampleCIJob runs the checks of the guide's CI job. They must pass for the guide's policy, and each of the
// mistakes that the guide describes must fail the job with the output that the guide shows.
func TestExampleCIJob(t *testing.T) {
	var steps []string
	for line := range strings.Lines(readExample(t, guideFiles+"network-workflow.yml")) {
		if _, command, _ := strings.Cut(line, "- run: "); isPolicyCheck(command) {
			steps = append(steps, command)
		}
	}
	failures := blocksOf(t, writePolicyGuide, "text")
	if len(steps) != 2 || len(failures) != 2 {
		t.Fatalf("got %d checks in the job and %d failures in the guide, want 2 of each", len(steps), len(failures))
	}

	for client, want := range map[string]struct {
		output string
		code   int
	}{
		"cart": {"db: 2 passed, 0 failed\n", 0},
		"crat": {failures[0], 1},
		"web":  {failures[1], 1},
	} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(root+guideFiles)); err != nil {
			t.Fatal(err)
		}
		edited := strings.Replace(readExample(t, guideFiles+"network/db.yaml"), "app: cart", "app: "+client, 1)
		writeExample(t, dir+"/network/db.yaml", edited)

		out, code := runProgram(t, dir, steps[0])
		if code == 0 {
			out, code = runProgram(t, dir, steps[1])
		}
		if !strings.HasPrefix(out, want.output) || code != want.code {
			t.Errorf("app: %s: got exit code %d and\n%swant %d and\n%s", client, code, out, want.code, want.output)
		}
	}
}

func isPolicyCheck(command string) bool {
	return strings.HasPrefix(command, "bulkhead policy lint ") || strings.HasPrefix(command, "bulkhead policy test ")
}

// blocksOf returns the code blocks of a page that have a language.
func blocksOf(t *testing.T, page, language string) (out []string) {
	t.Helper()
	for _, b := range block.FindAllStringSubmatch(readExample(t, page), -1) {
		if b[1] == language {
			out = append(out, b[2])
		}
	}
	return out
}

// runProgram runs a command of one of the built programs, without a shell, and returns its standard output.
func runProgram(t *testing.T, dir, command string) (stdout string, code int) {
	t.Helper()
	if testing.Short() {
		t.Skip("needs the built programs; run: make test-programs")
	}
	bin, err := lab.FindBin("")
	if err != nil {
		t.Fatal(err)
	}
	argv := strings.Fields(command)
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, argv[0]), argv[1:]...)
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// readExample returns a file by its path from the root of the repository.
func readExample(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(root + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func writeExample(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
