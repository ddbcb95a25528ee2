//go:build !race

package main

import (
	"bufio"
	"crypto/ed25519"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

var atLimits = flag.Bool("at-limits", false, "also read input that is just within the limits, which takes minutes")

// readers has each way in which a command reads files. YAML is a file of manifests, DIR a directory with that file, and
// OTHER a file in another format.
var readers = []string{
	"alerts allow 1 -f YAML", "alerts block 1 -f YAML",
	"allow a/b a/c 80 --out DIR", "deny a/b a/c 80 --out DIR", "undo --out DIR", "protect --out DIR",
	"cluster keys install OTHER", "flows import OTHER", "exposure -f YAML",
	"policy apply -f YAML", "policy delete -f YAML", "policy generate --out DIR",
	"policy convert -f YAML", "policy engines -f YAML", "policy explain a/b a/c TCP/80 -f YAML", "policy test -f DIR",
	"policy diff -f YAML", "policy diff YAML small.yaml",
	"policy lint -f YAML", "policy lint -f small.yaml --config OTHER",
	"policy sign --key key -f YAML", "policy sign --key OTHER -f small.yaml",
	"policy verify --trust key.pub -f YAML", "policy verify --trust OTHER -f small.yaml",
	"policy verdicts -f YAML --probes probes.json", "policy verdicts -f small.yaml --probes OTHER",
	"policy simulate -f YAML", "policy simulate -f small.yaml --in-force YAML", "policy simulate -f small.yaml --flows OTHER",
	"policy simulate -f small.yaml --in-force small.yaml --out DIR",
	"policy simulate -f YAML --in-force small.yaml", "policy simulate -f YAML --flows /dev/null",
	"policy simulate -f small.yaml --in-force YAML --flows /dev/null",
	"exposure -f small.yaml --flows OTHER", "policy lint -f small.yaml --flows OTHER",
}

// readNoInput has the commands and flags that mention a file, but name an output, a setting of the host, or no file at all.
var readNoInput = []string{
	"doctor --cni-conf-dir", "doctor --hooks-dir", "support-bundle --cni-conf-dir", "support-bundle --out",
	"alerts show --save", "flows export --out", "policy test --junit", "policy keygen", "support-bundle",
}

func TestLimitsCoverEveryReader(t *testing.T) {
	mentionsFile := regexp.MustCompile(`(?i)\b(file|director|folder)`)
	covered := func(path, word string) bool {
		return slices.ContainsFunc(readers, func(line string) bool {
			args, found := strings.CutPrefix(line, path+" ")
			return found && regexp.MustCompile(word+` ?(YAML|DIR|OTHER)`).MatchString(args)
		})
	}
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		path := pathOf(cmd)
		if strings.Contains(cmd.Use, "FILE") && !covered(path, "") && !slices.Contains(readNoInput, path) {
			t.Errorf("%s reads a file; add it to readers or readNoInput", path)
		}
		cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
			word := "--" + f.Name
			if f.Name == "file" {
				word = "-f"
			}
			isPath := f.Value.Type() != "bool" && mentionsFile.MatchString(f.Usage)
			if isPath && !f.Hidden && !covered(path, word) && !slices.Contains(readNoInput, path+" "+word) {
				t.Errorf("%s %s names a file; add it to readers or readNoInput", path, word)
			}
		})
		for _, child := range cmd.Commands() {
			visit(child)
		}
	}
	visit((&app{&cli.Env{}}).root())
}

const (
	smallInput = `{apiVersion: v1, kind: Pod, metadata: {name: b, namespace: a}, spec: {containers: [{args: [a, "db.example:1"]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: c, namespace: a}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: b, namespace: a}, spec: {podSelector: {}}}
`
	denseObject = "---\napiVersion: v1\nkind: Pod\nmetadata: {name: dense}\nx: ["
	policyInput = `---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: app-%[1]d
  namespace: team-%[2]d
spec:
  podSelector:
    matchLabels:
      app: app-%[1]d
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app: client-%[1]d
      namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: team-%[2]d
    ports:
    - protocol: TCP
      port: 8080
`
	ciliumInput = `---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: app-%[1]d
  namespace: team-%[2]d
spec:
  endpointSelector:
    matchLabels:
      app: app-%[1]d
  ingress:
  - fromEndpoints:
    - matchLabels:
        app: client-%[1]d
    toPorts:
    - ports:
      - protocol: TCP
        port: "8080"
`
)

// podItem is an item of a cluster's dump, with about the size and density of a real one.
var podItem = `- apiVersion: v1
  kind: Pod
  metadata:
    name: app-%[1]d
    namespace: team-%[2]d
    labels:
      app: app-%[2]d
  spec:
    containers:
    - name: app
      image: registry.example/app:1
      env:
` + strings.Repeat("      - name: A_SETTING_OF_THE_APP\n        value: something or other\n", 30) + `  status:
    conditions:
` + strings.Repeat("    - lastTransitionTime: \"2026-01-01T00:00:00Z\"\n      status: \"True\"\n      type: Ready\n", 20)

// largeInput is a file that consists of an opening, as many items as fit into its size, and a closing.
type largeInput struct {
	name                   string
	size                   int
	opening, item, closing string // the item may have verbs for its number and that of its group
	limit                  string // matches the refusal; empty if the file must be read
	commands               string // matches the readers that get it

	// twoFiles, if set, adds a second such file. It has a word of the readers, and its replacement that names that file.
	twoFiles []string
}

// write numbers the items from first.
func (in largeInput) write(t *testing.T, path string, first int) {
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w := bufio.NewWriter(f) // it keeps its first error for Flush
	written, _ := w.WriteString(in.opening)
	for i := first; in.item != "" && written < in.size; i++ {
		item := in.item
		if strings.Contains(item, "%") {
			item = fmt.Sprintf(item, i, i/20)
		}
		n, _ := w.WriteString(item)
		written += max(n, 1)
	}
	_, _ = w.WriteString(in.closing)
	if err = w.Flush(); err == nil && in.item == "" {
		err = f.Truncate(int64(in.size))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// largeInputs returns the inputs above a limit, and those just within the limits if they were requested.
func largeInputs() []largeInput {
	const (
		list      = smallInput + "---\napiVersion: v1\nkind: List\nitems:\n"
		typedList = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicyList\nitems:\n"

		manifests = "YAML|DIR"
		requests  = "(apply|simulate) -f YAML$"
		ofNode    = "(apply|delete|diff|simulate|exposure) -f YAML|--in-force YAML|--out DIR"
		offline   = "(convert|engines|explain|lint|verdicts).* -f YAML"
		compose   = "simulate -f YAML$"
	)
	values := strings.Repeat("a,", 1000)
	service := func(padding int) string { return "  s%d-%d: {image: " + strings.Repeat("a", padding) + "}\n" }
	inputs := []largeInput{
		{name: "large file", size: 1 << 30, limit: `larger than \d+ MiB`},
		{"dense object", 3 << 20, denseObject, values, "]\n", "more than 1000000 values in one object", manifests, nil},
		{"many objects", 2 << 20, "", "---\nkind: Pod\n", "", "more than 100000 objects", "lint -f YAML|generate", nil},
		{"many items", 2 << 20, list, "- kind: Pod\n", "", "more than 100000 objects", "lint -f YAML", nil},
		{"many policies", 27 << 20, "", policyInput, "", "more than 80 MiB, counting policies", "generate", nil},
		{"large request", 17 << 20, "", policyInput, "", "more than 16 MiB of policies", requests, nil},
		{"policies beyond a node", 9 << 20, "", policyInput, "", "more than 20000 policies", ofNode, nil},
		{"list beyond a node", 1 << 20, typedList, "- metadata: {name: a-%d-%d}\n", "", "more than 20000 policies", "exposure -f YAML", nil},
		{"large Compose file", 5 << 20, "services:\n", service(1), "", "at most 4 MiB", compose, nil},
		{"dense Compose file", 2 << 20, "services:\n", service(1), "", "at most 100000 values", compose, nil},
		{"many Compose services", 4000 << 10, "services:\n", service(80), "", "at most 2000 services", compose, nil},
		{"full object", 1_900_000, smallInput + denseObject, values, "]\n", "", "lint -f YAML", nil},

		// The limit of all files takes two of them. It applies to the command, whichever options name them.
		{"two options", 41 << 20, smallInput + "---\n", "# " + strings.Repeat("a", 1<<20) + "\n", "", "more than 80 MiB with",
			"diff YAML|--in-force YAML", []string{"small.yaml", "dir/second.yaml"}},
		{"two Compose files", 2200 << 10, "services:\n", service(4000), "", "at most 4 MiB",
			compose, []string{"YAML", "dir/large.yaml -f dir/second.yaml"}},
	}
	if !*atLimits {
		return inputs
	}

	const (
		pod     = "- {apiVersion: v1, kind: Pod, metadata: {name: a-%d, namespace: b, labels: {app: a-%d}}}\n"
		cluster = offline + "|exposure -f YAML|--in-force YAML$|--in-force .* DIR"
	)
	return append(inputs, []largeInput{
		{"full dump", 63 << 20, list, podItem, "", "", cluster + "|apply", nil},
		{"full of objects", 8 << 20, list, pod, "", "", cluster, nil},
		{"full of policies", 26 << 20, smallInput, policyInput, "", "", offline, nil},
		{"full node", 7600 << 10, smallInput, policyInput, "", "", "exposure -f YAML|simulate.*(YAML|DIR)", nil},
		{"full directory", 39 << 20, list, podItem, "", "", cluster + "|apply", []string{"YAML", "dir"}},
		{"full of Cilium policies", 26 << 20, smallInput, ciliumInput, "", "", "(convert|lint) -f YAML", nil},
		{"full directory for Cilium", 39 << 20, fmt.Sprintf(ciliumInput, 0, 0) + "---\n" + list, podItem, "", "",
			"(convert|lint) -f YAML", []string{"YAML", "dir"}},
		{"full Compose file", 4000 << 10, "services:\n", service(2040), "", "",
			"simulate -f YAML --in-force small.yaml$", nil},
	}...)
}

// TestInputLimits runs the commands with 1 GiB of memory. It measures CPU time, which does not depend on other tests.
func TestInputLimits(t *testing.T) {
	t.Chdir(t.TempDir())
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public := sign.FormatPublic(key.Public().(ed25519.PublicKey))
	private, err := sign.FormatPrivate(key)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"small.yaml": smallInput, "probes.json": "[]", "key": string(private), "key.pub": public} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir("dir", 0o755); err != nil {
		t.Fatal(err)
	}

	for _, in := range largeInputs() {
		t.Run(in.name, func(t *testing.T) {
			in.write(t, "dir/large.yaml", 0)
			if in.twoFiles != nil {
				in.write(t, "dir/second.yaml", 1_000_000)
				defer os.Remove("dir/second.yaml")
			}
			paths := slices.Concat(in.twoFiles, []string{"YAML", "dir/large.yaml", "OTHER", "dir/large.yaml", "DIR", "dir"})
			for _, line := range readers {
				if regexp.MustCompile(in.commands).MatchString(line) {
					t.Run(line, func(t *testing.T) { in.check(t, strings.NewReplacer(paths...).Replace(line)) })
				}
			}
		})
	}
}

// namesLimit matches a refusal. The commands that change policies exit with 1 after it, as they do without a daemon.
var namesLimit = regexp.MustCompile(`(?m)^bulkhead: .*(more than|larger than|at most) \d+`)

// check runs a command that reads the input.
func (in largeInput) check(t *testing.T, args string) {
	cmd := exec.Command("sh", "-c", "ulimit -d 1048576 && exec bulkhead "+args)
	cmd.Env = append(os.Environ(), "BULKHEAD_SOCKET=absent.sock", "GOMEMLIMIT=", "GOGC=")
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	took := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	t.Logf("%v, %d MiB", took, cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss>>10)

	switch code := cmd.ProcessState.ExitCode(); {
	case in.limit == "" && (code < 0 || code == 2 || namesLimit.Match(output)): // invalid input, a crash or a refusal
		t.Errorf("got %v, want it to be read\n%.400s", err, output)
	case in.limit != "" && (code <= 0 || !regexp.MustCompile(in.limit).Match(output) || took > 2*time.Second):
		t.Errorf("got %v after %v, want %q within 2 s\n%.400s", err, took, in.limit, output)
	}
}
