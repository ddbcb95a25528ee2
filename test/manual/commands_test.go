package manual

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// elsewhere are commands that need a place of their own, by how they begin, with the file that runs them there and
// what it says there.
var elsewhere = []struct{ command, file, says string }{
	{"apt ", "deploy/package/postinstall.sh", "bulkheadd.service"},
	{"bulkhead-cni hook", "test/runtime/netavark_test.go", `"hook", "install"`},
	{"bulkhead-cni install --watch", "cni/install/watch_test.go", "Watch"},
	{"bulkhead-lab", "cmd/bulkhead-lab/testdata/life.txtar", "bulkhead-lab up"},
	{"bulkhead alerts -n ci", "test/protect/runner_test.go", "runners.md"},
	{"bulkhead alerts -n quickstart", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead allow ID change:programs", "test/runtime/programs_test.go", `"change:programs"`},
	{"bulkhead allow ci/", "test/protect/runner_test.go", "runners.md"},
	{"bulkhead allow quickstart/", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead deny SERVICE change:programs", "test/runtime/programs_test.go", `"deny", "default/runner", "change:programs"`},
	{"bulkhead explain quickstart/", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead exposure ci/", "test/protect/runner_test.go", "runners.md"},
	{"bulkhead exposure quickstart/", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead flows forget -n quickstart", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead graph -n quickstart", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead mode -n quickstart", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead policy apply -f runner.yaml", "test/protect/runner_test.go", "runners.md"},
	{"bulkhead policy delete quickstart-", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead protect -n quickstart", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkhead ui", "test/ui/ui_test.go", "package ui"},
	{"bulkhead undo --yes", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"bulkheadd release", "daemon/release_test.go", `"release"`},
	{"cd examples/quickstart", "test/runtime/quickstart_test.go", "examples/quickstart"},
	{"ctr ", "test/kube/cluster", "images import"},
	{"docker ", "deploy/release/host_docker_test.go", "up -d --force-recreate"},
	{"helm ", "deploy/release/life_test.go", "helm"},
	{"kubectl krew ", "deploy/release/plugin_test.go", "krew"},
	{"kubectl ", "deploy/release/manual_test.go", "kubectl"},
	{"podman ", "test/runtime/netavark_test.go", "byNetavark"},
	{"skopeo ", "deploy/release/image_test.go", "imageArchive"},
	{"systemctl ", "deploy/package/postinstall.sh", "systemctl"},
	{"until [ $(bulkhead graph -n quickstart", "test/runtime/quickstart_test.go", "quickstart-compose.md"},
	{"until [ $(kubectl bulkhead graph -n sample", "deploy/release/quickstart_test.go", "quickstart-kubernetes.md"},
}

// placeholders are words of commands that stand for others.
var placeholders = map[string]string{
	"CLIENT": "shop/web", "SERVER": "shop/db", "WORKLOAD": "shop/web-1", "NAMESPACE/NAME": "shop/web-1",
	"FILES": "policies/", "NODE": "node-2", "ID": "$ID", "CHART": "policies/",
	"native|networkpolicy|clusternetworkpolicy": "native", "try": "$LAB",
}

// named are commands that the text only names; their help is asked for.
var named = []string{"bulkhead protect", "bulkhead policy apply", "bulkhead policy delete", "bulkhead policy convert --format clusternetworkpolicy",
	"bulkhead policy lint", "bulkhead policy verdicts", "bulkheadd cleanup", "bulkheadd holder"}

// codes are exit codes beside 0 that a command may have here. 3 is for what is denied, or asks where nobody answers.
var codes = map[string]string{
	"bulkhead doctor": "1", "bulkhead policy diff": "1", "bulkhead policy simulate": "1", "bulkhead policy test": "1", "bulkhead policy engines": "1",
	"bulkhead protect": "4",
}

var (
	block  = regexp.MustCompile("(?m)^ *```(.*)\n((?:.*\n)*?) *```$")
	inline = regexp.MustCompile("`((?:bulkhead|bulkheadd|bulkhead-cni|bulkhead-lab|make|go test|go run|helm|kubectl|systemctl|apt|ctr|skopeo) [^`\n]+)`")
	config = regexp.MustCompile(`^(alerts|cluster|kubernetes|podBlocks|responses|sinks):`)

	assignment = regexp.MustCompile(`\w+=("[^"]*"|\S*)`) // of a variable of make
)

// commands returns the commands of a page: the lines of blocks marked sh, those after a "$" in blocks marked console,
// and those in the text. Fragments of the daemon's configuration are checked by the daemon.
func commands(t *testing.T, page, text string) (all []string) {
	for _, b := range block.FindAllStringSubmatch(text, -1) {
		for _, line := range strings.Split(strings.TrimSpace(b[2]), "\n") {
			line = strings.TrimSpace(line)
			typed, prompt := strings.CutPrefix(line, "$ ")
			if b[1] == "sh" || b[1] == "console" && prompt {
				all = append(all, typed)
			}
		}
		if b[1] == "yaml" && config.MatchString(b[2]) {
			all = append(all, "bulkheadd --check-config --config /dev/stdin <<'END'\n"+b[2]+"\nEND")
		}
		if b[1] == "" {
			t.Errorf("%s: a code block does not say what it is: sh, console, text, yaml …\n%s", page, b[2])
		}
	}
	for _, m := range inline.FindAllStringSubmatch(block.ReplaceAllString(text, ""), -1) {
		all = append(all, m[1])
	}
	return all
}

// TestCommands runs every command of the manual. Most run in a lab of testdata/cluster.yaml, in a folder with
// the other files of testdata, where /etc and the network are copies.
func TestCommands(t *testing.T) {
	roottest.Need(t)
	var here []string
	all := pages(t)
	for _, page := range slices.Sorted(maps.Keys(all)) {
		here = append(here, begin)
		seen := map[string]bool{}
		for _, c := range commands(t, page, all[page]) {
			if !strings.Contains(c, "\n") {
				c, _, _ = strings.Cut(c, "  #")
			}
			if c = strings.TrimSpace(c); !seen[c] && !isElsewhere(t, c) {
				here = append(here, c)
			}
			seen[c] = true
		}
	}
	run(t, here)
}

func isElsewhere(t *testing.T, command string) bool {
	if argv := strings.Fields(command); argv[0] == "make" {
		for _, target := range strings.Fields(assignment.ReplaceAllString(command, ""))[1:] {
			if !contains(t, "Makefile", "\n"+target+":") {
				t.Errorf("%s: the Makefile has no target %s", command, target)
			}
		}
		return true
	} else if argv[0] == "go" {
		checkGo(t, command, argv)
		return true
	}
	for _, e := range elsewhere {
		if strings.HasPrefix(command, e.command) {
			if !contains(t, e.file, e.says) {
				t.Errorf("%s is to be run by %s, which does not say %q", command, e.file, e.says)
			}
			return true
		}
	}
	return false
}

// checkGo wants the program, test or benchmark that a command of the go tool names.
func checkGo(t *testing.T, command string, argv []string) {
	folder, pattern, kind := "", "", "Test"
	for i, a := range argv {
		switch {
		case a == "./...":
			folder = "*"
		case strings.HasPrefix(a, "./"):
			folder = a
		case a == "-run" && argv[i+1] != "'^$'":
			pattern = argv[i+1]
		case a == "-bench":
			pattern, kind = argv[i+1], "Benchmark"
		}
	}
	files, err := filepath.Glob(root + folder + "/*.go")
	if err != nil || len(files) == 0 {
		t.Errorf("%s: no such package", command)
	}
	function := regexp.MustCompile(`func ` + kind + `\w*` + strings.TrimPrefix(pattern, kind))
	if pattern != "" && !slices.ContainsFunc(files, func(f string) bool { text, _ := os.ReadFile(f); return function.Match(text) }) {
		t.Errorf("%s: nothing of that name", command)
	}
}

func contains(t *testing.T, file, text string) bool {
	data, err := os.ReadFile(root + file)
	if err != nil {
		t.Error(err)
	}
	return strings.Contains(string(data), text)
}

// begin makes the folder and the policies what they were, before each page.
const begin = "{ bulkhead policy confirm || true; } && rm -rf * && cp -r \"$ROOT/test/manual/testdata/.\" . && bulkhead policy apply -f main/policies/ --mode enforce --prune --yes"

// script prepares the place, then runs each command and notes its exit code and output.
const script = `set -u
mount --make-rprivate /
mkdir -p /usr/share/containers
for d in /etc /opt /usr/local/sbin /usr/share/containers; do mkdir -p "$W$d"; cp -a $d/. "$W$d/"; mount --bind "$W$d" $d; done
mkdir -p "$W/state/bulkhead" "$W/run/bulkhead" "$W/run/bulkhead-lab" /opt/cni/bin /etc/cni/net.d /etc/bulkhead
ln -s "$BULKHEAD_SOCKET" "$W/run/bulkhead/api.sock"
mount --bind /run/bulkhead-lab "$W/run/bulkhead-lab"
mount --rbind "$W/run" /run
mount --bind "$W/state" /var/lib
rm -rf /etc/containerd /etc/crio
echo "sinks: [{syslog: 'unix://$W/syslog'}]" >/etc/bulkhead/bulkheadd.yaml
echo '{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge"}]}' >/etc/cni/net.d/10-pods.conflist
ip link set lo up
mkdir "$W/shop" && cd "$W/shop" && eval "$BEGIN" >/dev/null || exit 1
bulkhead-lab probe --name "$LAB" --probes probes.json >/dev/null
for i in $(seq 50); do ID=$(bulkhead alerts | awk 'NR == 2 { print $1 }'); [ -n "$ID" ] && break; sleep 0.2; done
export ID
`

// each runs the commands, a second time with --yes where somebody would have been asked.
const each = `for i in $(seq 0 %d); do
  timeout 30 bash $W/$i.sh >$W/$i.out 2>&1 </dev/null
  echo $? >$W/$i.code
  if grep -q 'use --yes to proceed' $W/$i.out; then
    printf ' --yes' >>$W/$i.sh
    timeout 30 bash $W/$i.sh >>$W/$i.out 2>&1 </dev/null
    echo $? >$W/$i.code
  fi
done
`

func run(t *testing.T, commands []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	l, err := lab.Up(ctx, lab.Options{Files: []string{"testdata/cluster.yaml"}, Name: fmt.Sprintf("manual-%d", os.Getpid())})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.Down(); err != nil {
			t.Error(err)
		}
	}()
	w := t.TempDir()
	syslog, err := net.ListenPacket("unixgram", w+"/syslog")
	if err != nil {
		t.Fatal(err)
	}
	defer syslog.Close()
	checkout, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range commands {
		if err := os.WriteFile(fmt.Sprintf("%s/%d.sh", w, i), []byte(replaced(c)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text := script + fmt.Sprintf(each, len(commands)-1)
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--net", "bash", "-c", text)
	cmd.Env = append(os.Environ(), "W="+w, "ROOT="+checkout, "BEGIN="+begin, "LAB="+l.Name, "BULKHEAD_SOCKET="+l.Socket(), "PATH="+l.Bin+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	for i, c := range commands {
		code, err := os.ReadFile(fmt.Sprintf("%s/%d.code", w, i))
		if err != nil {
			t.Errorf("%s: did not run", c)
			continue
		}
		out, _ := os.ReadFile(fmt.Sprintf("%s/%d.out", w, i))
		t.Logf("$ %s\n%sexit code %s", c, out, code)
		if code := strings.TrimSpace(string(code)); code != "0" && code != "3" && !accepted(c, code) {
			t.Errorf("%s: exit code %s\n%s", c, code, out)
		}
	}
}

func accepted(command, code string) bool {
	for begin, also := range codes {
		if strings.HasPrefix(command, begin) && also == code {
			return true
		}
	}
	return false
}

// replaced is a command with other words for its placeholders.
func replaced(command string) string {
	if strings.Contains(command, "\n") {
		return command
	}
	words := strings.Fields(command)
	for i, w := range words {
		if r := placeholders[w]; r != "" {
			words[i] = r
		} else if strings.HasPrefix(w, "examples/") || strings.HasPrefix(w, "test/") {
			words[i] = "$ROOT/" + w
		}
	}
	if command == begin {
		return begin
	}
	if slices.Contains(named, command) {
		return command + " --help"
	}
	return strings.Join(words, " ")
}
