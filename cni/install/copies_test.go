package install

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

const (
	flannel     = `{"cniVersion":"1.0.0","name":"pods","plugins":[{"type":"flannel"}]}`
	thickMultus = `{"cniVersion":"0.3.1","name":"multus","type":"multus-shim"}`
	podsFile    = lists + "10-pods.conflist"
	multusFile  = lists + "00-multus.conf"
)

// background runs a command until kill is called or the test ends.
func (n *node) background(cmd *exec.Cmd) (kill func()) {
	n.t.Helper()
	n.must(cmd.Start())
	kill = sync.OnceFunc(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	n.t.Cleanup(kill)
	return kill
}

func (n *node) record() Record { return host{n.root}.kept("/var/lib/bulkhead").record() }

// mirrored returns a node on which a watch has chained Flannel's list and was then killed, as by a power failure.
func mirrored(t *testing.T) *node {
	n := newNode(t, podsFile, flannel)
	n.watchOnce()
	return n
}

func (n *node) wantChain(want ...string) {
	n.t.Helper()
	if got := n.works(); !slices.Equal(got, want) {
		n.t.Fatalf("the runtime calls %v, want %v", got, want)
	}
}

func (n *node) wantAfterUninstall(want map[string]string) {
	n.t.Helper()
	n.want(exitOK, "", "uninstall")
	if diff := cmp.Diff(want, n.files()); diff != "" {
		n.t.Errorf("after uninstall (-want +got):\n%s", diff)
	}
}

func TestRewriteAtBoot(t *testing.T) {
	n := mirrored(t)
	newer := strings.Replace(flannel, "}]", `},{"type":"portmap"}]`, 1)
	n.write(podsFile, newer)
	n.wantChain("flannel", pluginName)
	n.want(exitOK, "", "install", "--failure-policy", "open")
	n.wantChain("flannel", "portmap", pluginName)
	if text := n.files()[copyOf(podsFile)]; !strings.Contains(text, `"open"`) {
		t.Errorf("the copy lacks the new failure policy: %s", text)
	}
	n.wantAfterUninstall(map[string]string{podsFile: newer})
}

// Bottlerocket empties both directories at boot. The manual has it create a file that keeps the runtime from loading
// the main plugin's list until the installer runs.
func TestDirectoriesAreEmptiedAtBoot(t *testing.T) {
	const placeholder = lists + "00-wait.bulkhead.conflist"
	n := mirrored(t)
	n.must(os.Remove(n.root + copyOf(podsFile)))
	n.must(os.Remove(n.root + plugins + pluginName))
	n.must(os.Remove(n.root + podsFile))
	n.write(placeholder, "")
	n.want(exitError, "no network", "install")
	if !(host{n.root}).there(placeholder) {
		t.Fatal("the placeholder was removed before the main plugin wrote its list")
	}
	n.write(podsFile, flannel)
	n.background(n.command("install", "--watch"))
	wait.Until(n.t, "the removal of the placeholder", func() (any, bool) {
		return host{n.root}.glob(placeholder), !(host{n.root}).there(placeholder)
	})
	n.wantChain("flannel", pluginName)
}

func TestMeshEditsMirror(t *testing.T) {
	n := mirrored(t)
	withMesh := func(text string) string { return strings.Replace(text, "}]", `},{"type":"linkerd-cni"}]`, 1) }
	n.write(copyOf(podsFile), withMesh(n.files()[podsFile]))
	n.want(exitOK, "", "install")
	n.wantChain("flannel", pluginName, "linkerd-cni")
	n.wantAfterUninstall(map[string]string{podsFile: withMesh(flannel)})
}

func TestMainPluginReplaced(t *testing.T) {
	n := mirrored(t)
	n.must(os.Remove(n.root + podsFile))
	n.write(lists+"20-next.conflist", main)
	n.want(exitOK, "removed", "install")
	n.wantChain("bridge", "portmap", pluginName)
}

func TestNoCopy(t *testing.T) {
	n := mirrored(t)
	n.want(exitOK, "removed", "install", "--no-copy")
	n.write(multusFile, thickMultus)
	n.want(exitOK, "", "install")
	n.wantChain("multus-shim", pluginName)
	if files := slices.Collect(keys(n.files())); slices.ContainsFunc(files, isCopy) {
		t.Errorf("files: %v", files)
	}
}

// Multus deletes its file when it exits. An installation that renamed the file is converted first.
func TestMultusRemoved(t *testing.T) {
	for _, first := range []string{"--no-copy=false", "--no-copy"} {
		n := newNode(t, podsFile, flannel, multusFile, thickMultus)
		n.daemon()
		n.want(exitOK, "", "install", first)
		n.want(exitOK, "", "install", "--no-copy=false")
		n.wantChain("multus-shim", pluginName)
		n.write(multusFile, strings.Replace(thickMultus, "multus-shim", "newer-shim", 1))
		n.want(exitOK, "", "install")
		n.wantChain("newer-shim", pluginName)
		n.must(os.Remove(n.root + multusFile))
		n.want(exitOK, "", "install")
		n.wantChain("flannel", pluginName)
		n.wantAfterUninstall(map[string]string{podsFile: flannel})
	}
}

func TestMultusEmbedsChain(t *testing.T) {
	single := func(list string) string {
		return `{"cniVersion":"0.3.1","name":"multus","type":"multus","delegates":[` + list + `]}`
	}
	listed := func(list string) string {
		return `{"cniVersion":"1.0.0","name":"multus","plugins":[{"type":"multus","delegates":[` + list + `]}]}`
	}
	for file, embed := range map[string]func(string) string{multusFile: single, multusFile + "list": listed} {
		for _, restarts := range []int{0, 2} {
			n := newNode(t, podsFile, flannel)
			n.want(exitOK, "", "install", "--failure-policy", "open")
			generated := embed(n.files()[podsFile])
			n.write(file, generated)
			for range restarts {
				n.write(file, generated)
				n.want(exitOK, "", "install")
				n.wantChain("multus", pluginName)
				if text := n.files()[multusFile+"list"]; strings.Count(text, pluginName) != 1 {
					t.Errorf("want one call per pod: %s", text)
				}
			}
			n.wantAfterUninstall(map[string]string{podsFile: flannel, file: embed(flannel)})
		}
	}
}

func TestMultusRefersToMirror(t *testing.T) {
	n := mirrored(t)
	refer := func(file string) string {
		return strings.Replace(thickMultus, "}", `,"clusterNetwork":"/host`+file+`"}`, 1)
	}
	n.write(multusFile, refer(copyOf(podsFile)))
	n.want(exitOK, "", "install")
	n.wantAfterUninstall(map[string]string{podsFile: flannel, multusFile: refer(podsFile)})
}

func TestFailurePolicyIsRemembered(t *testing.T) {
	n := newNode(t, podsFile, flannel)
	n.want(exitOK, "", "install", "--failure-policy", "open")
	for _, file := range []string{podsFile, lists + "05-new.conflist"} {
		n.write(file, flannel)
		n.want(exitOK, "", "install")
		if text := n.files()[file]; !strings.Contains(text, `"failurePolicy":"open"`) {
			t.Errorf("%s: %s", file, text)
		}
	}
}

// Kubespray gives the directories to another user. The chart's capabilities suffice; without them the cause is recorded.
func TestDirectoriesOfAnotherUser(t *testing.T) {
	roottest.Need(t)
	n := newNode(t, podsFile, flannel)
	n.daemon()
	for _, path := range []string{lists, plugins, podsFile} {
		n.must(os.Chown(n.root+path, 990, 990))
	}
	program, err := os.Executable()
	n.must(err)
	watchWith := func(capabilities string) func() {
		cmd := exec.Command("setpriv", "--inh-caps=-all", "--bounding-set="+capabilities, program, "install", "--watch", "--root", n.root)
		cmd.Env = n.command().Env
		return n.background(cmd)
	}
	kill := watchWith("-all")
	wait.Text(n.t, "the recorded error", "CAP_DAC_OVERRIDE", func() string { return n.record().Error })
	kill()
	watchWith("-all,+dac_override,+chown")
	wait.Until(n.t, "the error to be cleared", func() (any, bool) {
		got := n.record().Error
		return got, got == ""
	})
	n.wantChain("flannel", pluginName)
	var st unix.Stat_t
	if n.must(unix.Stat(n.root+podsFile, &st)); st.Uid != 990 {
		t.Errorf("the list's owner changed to %d", st.Uid)
	}
}
