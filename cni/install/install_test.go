package install

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
	"golang.org/x/tools/txtar"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

const (
	main = `{ "cniVersion": "1.0.0", "name": "pods", "plugins": [ { "type": "bridge" }, { "type": "portmap" } ] }` + "\n"
	bare = `{ "cniVersion": "1.0.0", "name": "pods", "type": "bridge", "vendor": true }` + "\n"
)

// TestInstall: every main plugin's list is chained by the command, twice is once, and removal leaves no trace.
func TestInstall(t *testing.T) {
	files, err := filepath.Glob("testdata/lists/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			t.Parallel()
			a, err := txtar.ParseFile(file)
			if err != nil {
				t.Fatal(err)
			}
			n := newNode(t, lists+a.Files[0].Name, string(a.Files[0].Data), lists+"99-loopback.conf", `{"cniVersion":"1.0.0","name":"lo","type":"loopback"}`)
			n.daemon()
			before := n.files()
			n.want(exitOK, "+", "install", "--dry-run")
			if diff := cmp.Diff(before, n.files()); diff != "" {
				t.Errorf("a dry run changed something: %s", diff)
			}
			n.want(exitProblem, "is not in it", "status")
			n.want(exitOK, "bulkhead-cni is now last", "install")
			chain := n.works()
			if chain[len(chain)-1] != pluginName {
				t.Errorf("the chain is %v", chain)
			}
			after := n.files()
			if after[plugins+pluginName] != string(self(t)) {
				t.Error("the program was not copied whole")
			}
			n.want(exitOK, "nothing was changed", "install")
			if diff := cmp.Diff(after, n.files()); diff != "" {
				t.Errorf("installed twice: %s", diff)
			}
			n.want(exitOK, "answers on", "status")
			n.want(exitOK, "as it was before", "uninstall")
			if diff := cmp.Diff(before, n.files()); diff != "" {
				t.Errorf("after the removal: %s", diff)
			}
			if left, err := os.ReadDir(n.root + "/var/lib/bulkhead"); err != nil || len(left) > 0 {
				t.Errorf("left in the state folder: %v %v", left, err)
			}
			n.want(exitOK, "", "uninstall")
		})
	}
}

// TestChangedSince: what others changed in a list after us stays when we go.
func TestChangedSince(t *testing.T) {
	n := newNode(t, lists+"10-a.conflist", main)
	n.daemon()
	n.want(exitOK, "", "install")
	n.write(lists+"10-a.conflist", strings.Replace(n.files()[lists+"10-a.conflist"], `"name": "pods"`, `"name": "pods", "mtu": 1400`, 1))
	n.want(exitOK, "kept the changes that other programs made", "uninstall")
	if got, want := n.files()[lists+"10-a.conflist"], strings.Replace(main, `"name": "pods"`, `"name": "pods", "mtu": 1400`, 1); got != want {
		t.Errorf("left: %s", got)
	}
}

// TestHook: Debian's Podman brings a list for CNI, also where it has none and calls our hook.
func TestHook(t *testing.T) {
	n := newNode(t, lists+"87-podman-bridge.conflist", main)
	n.daemon()
	n.want(exitProblem, "is not in it: bulkhead-cni install", "status")
	n.write(hookFile, "{}")
	n.want(exitOK, "not in use", "status")
	n.write(cni.ContainerdSockets[0], "")
	n.want(exitProblem, "is not in it", "status")
}

// TestPodmanWithCNI: each network of its folder counts, also where somebody names the folder of plugins.
func TestPodmanWithCNI(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/podman", []byte("#!/bin/sh\necho cni\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for _, c := range []struct {
		options Options
		all     bool
	}{
		{Options{}, true},
		{Options{BinDir: "/opt/cni/bin"}, true},
		{Options{ConfDir: "/etc/other"}, false},
		{Options{Root: "/host"}, false},
	} {
		if got := c.options.withPodman(t.Context()).All; got != c.all {
			t.Errorf("%+v: all networks %t, want %t", c.options, got, c.all)
		}
	}
}

// TestOnlyNetavark verifies that a containerd without a CNI network does not fail the installation for Podman.
func TestOnlyNetavark(t *testing.T) {
	root := t.TempDir()
	for _, file := range []string{hookFile, cni.ContainerdSockets[0]} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(root+file), 0o755), os.WriteFile(root+file, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	for backend, want := range map[string]error{"netavark": nil, "": errNoNetwork} {
		o := Options{Root: root, StateDir: "/state", Out: io.Discard, podman: backend}
		if err := o.Install(t.Context()); !errors.Is(err, want) {
			t.Errorf("with the backend %q: got %v, want %v", backend, err, want)
		}
	}
}

// TestPlugins: without a word of the runtime's the plugin goes where the distribution's plugins are.
func TestPlugins(t *testing.T) {
	n := newNode(t, lists+"87-podman-bridge.conflist", main)
	n.daemon()
	n.must(os.Remove(n.root + plugins))
	n.write(lists+"88-more.conflist", main)
	const advice = "name the folder of the runtime's CNI plugins: --bin-dir"
	if out := n.want(exitError, advice, "install", "--all"); strings.Count(out, advice) != 1 {
		t.Errorf("said for each list: %s", out)
	}
	n.write("/usr/lib/cni/bridge", "")
	n.want(exitOK, "the program is /usr/lib/cni/bulkhead-cni", "install")
	n.want(exitOK, "answers on", "status")
	n.want(exitOK, "/usr/lib/cni/bulkhead-cni: removed", "uninstall")
}

// Earlier releases reject the value auto in a list, and copy the policy of the record into one.
func TestFailurePolicyAuto(t *testing.T) {
	const file, key = lists + "10-a.conflist", "cni.dev/bulkhead-auto"
	n := newNode(t, file, main)
	n.daemon()
	for _, step := range []struct {
		flag string
		auto bool
	}{{"", true}, {"", true}, {"closed", false}, {"", false}, {"auto", true}, {"", true}} {
		if step.flag == "" {
			n.write(file, main)
		}
		n.want(exitOK, "", "install", "--failure-policy="+step.flag)
		if got := n.files()[file]; strings.Contains(got, key) != step.auto || strings.Contains(got, "failurePolicy") == step.auto {
			t.Errorf("%+v: %s", step, got)
		}
	}

	var r Record
	if r.choose(policyAuto); r.FailurePolicy != "" || r.Policy() != policyAuto {
		t.Errorf("got the record %+v", r)
	}
}

func TestUpgradeKeepsTheDefaultClosed(t *testing.T) {
	n := newNode(t, lists+"10-a.conflist", main, "/var/lib/bulkhead/cni/record.json", `{"since": "2026-01-02T03:04:05Z"}`)
	n.daemon()
	n.want(exitOK, "", "install")
	if got := n.files()[lists+"10-a.conflist"]; strings.Contains(got, "auto") {
		t.Errorf("it says %s", got)
	}
}

// TestFailurePolicy: what is asked for counts, and what a person wrote stays where nothing is.
func TestFailurePolicy(t *testing.T) {
	n := newNode(t, lists+"10-a.conflist", main)
	n.want(exitOK, "", "install", "--failure-policy", "open") // needs no daemon
	n.want(exitOK, "nothing was changed", "install")
	n.daemon()
	n.want(exitOK, "", "install", "--failure-policy", "closed")
	if got := n.files()[lists+"10-a.conflist"]; strings.Contains(got, "open") || strings.Count(got, pluginName) != 1 {
		t.Errorf("it says %s", got)
	}
	n.want(exitOK, "as it was", "uninstall")
	if got := n.files()[lists+"10-a.conflist"]; got != main {
		t.Errorf("left: %s", got)
	}
}

// TestRefusals: each says what is wrong, where, and what to do; nothing is changed.
func TestRefusals(t *testing.T) {
	listed := func(text string) []string { return []string{lists + "10-a.conflist", text} }
	for _, c := range []struct {
		name  string
		files []string
		args  []string
		code  int
		want  string
	}{
		{"no network yet", nil, nil, exitError, "/etc/cni/net.d: no network is configured there yet"},
		{"only the loopback", []string{lists + "99-lo.conf", `{"cniVersion":"1.0.0","name":"lo","type":"loopback"}`}, nil, exitError, "no network is configured"},
		{"half written", listed("{ \"name\": \"pods\",\n  \"plu"), nil, exitError, "/etc/cni/net.d/10-a.conflist:2:6: it ends too early; nothing was changed"},
		{"a comment", listed("{ // pods\n"), nil, exitError, "10-a.conflist:1:3: invalid character '/'"},
		{"an old version", listed(strings.Replace(main, "1.0.0", "0.2.0", 1)), nil, exitError, `cniVersion "0.2.0": want one of 0.3.0, `},
		{"the first file is broken, not the second", append(listed("{"), lists+"20-b.conflist", main), nil, exitError, "10-a.conflist:1:1"},
		{"a relative path", listed(main), []string{"--bin-dir", "bin"}, exitUsage, `--bin-dir "bin": want an absolute path`},
		{"a misspelt policy", listed(main), []string{"--failure-policy", "opne"}, exitUsage, `"opne": want auto, closed or open`},
		{"a broken configuration of containerd", append(listed(main), "/etc/containerd/config.toml", "version = "), nil, exitError, "/etc/containerd/config.toml: toml"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t, c.files...)
			n.daemon()
			before := n.files()
			n.want(c.code, c.want, append([]string{"install"}, c.args...)...)
			if diff := cmp.Diff(before, n.files()); diff != "" {
				t.Errorf("something was changed: %s", diff)
			}
		})
	}
	t.Run("no daemon", func(t *testing.T) {
		n := newNode(t, listed(main)...)
		before := n.files()
		n.want(exitError, "none would start with the CNI plugin in the chain: dial", "install")
		if diff := cmp.Diff(before, n.files()); diff != "" {
			t.Errorf("something was changed: %s", diff)
		}
	})
}

// TestDisks: a folder that takes nothing leaves the others as they were.
func TestDisks(t *testing.T) {
	roottest.Need(t)
	for _, c := range []struct{ name, dir, options, want string }{
		{"plugins on a read-only disk", plugins, "ro", "it is mounted read-only"},
		{"lists on a read-only disk", lists, "ro", "it is mounted read-only"},
		{"no room for the plugin", plugins, "size=64k", "free space on that disk"},
		{"no programs may run there", plugins, "noexec", "cannot be started from there: permission denied"},
		{"no room for the original", "/var/lib/bulkhead/", "size=4k,nr_inodes=3", "free space on that disk"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t, lists+"10-a.conflist", main)
			n.daemon()
			flags := uintptr(0)
			options := c.options
			switch options {
			case "noexec":
				flags, options = unix.MS_NOEXEC, ""
			case "ro":
				options = ""
			}
			n.must(unix.Mount("tmpfs", n.root+c.dir, "tmpfs", flags, options))
			t.Cleanup(func() { n.must(unix.Unmount(n.root+c.dir, unix.MNT_DETACH)) })
			if c.dir == lists {
				n.write(lists+"10-a.conflist", main)
			}
			if c.options == "ro" {
				n.must(unix.Mount("", n.root+c.dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
			}
			n.want(exitError, c.want, "install")
			if got := n.files()[lists+"10-a.conflist"]; got != main {
				t.Errorf("the list is %s", got)
			}
			for name := range n.files() {
				if temporary, _ := filepath.Match(atomicfile.TempPattern, filepath.Base(name)); temporary {
					t.Errorf("%s was left", name)
				}
			}
		})
	}
}

// TestGaps: the daemon hears of a list that lost us, or that is half written, and of no other.
func TestGaps(t *testing.T) {
	const file = lists + "10-pods.conflist"
	whole := `{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge"}]}`
	n := newNode(t, file, whole, lists+"99-other.conflist", whole)
	n.daemon()
	gaps := func() string { return strings.Join(host{n.root}.gaps("/var/lib/bulkhead"), "\n") }
	if got := gaps(); got != "" {
		t.Errorf("before the installation: %s", got)
	}
	n.want(exitOK, "is now last", "install")
	if got := gaps(); got != "" {
		t.Errorf("after the installation: %s", got)
	}
	for text, want := range map[string]string{
		whole:      file + ": bulkhead-cni was taken out of the chain, so new containers start without rules",
		whole[:40]: file + ":1:40: it ends too early; its network's containers cannot start",
	} {
		n.write(file, text)
		if got := gaps(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
	n.must(os.Remove(n.root + file))
	if got := gaps(); got != "" {
		t.Errorf("the network is gone: %s", got)
	}
}

// TestOtherArchitecture: a program that this machine cannot run does not get the name that lists call.
func TestOtherArchitecture(t *testing.T) {
	n, program := newNode(t), slices.Clone(self(t))
	program[18], program[19] = 0xff, 0xff // e_machine in the header of an ELF file
	_, err := Options{}.copyProgram(host{n.root}, []string{plugins}, program)
	if err == nil || !strings.Contains(err.Error(), "cannot be started from there: exec format error; nothing was changed") {
		t.Errorf("got %v", err)
	}
	if left := n.files(); len(left) > 0 {
		t.Errorf("left: %v", slices.Sorted(keys(left)))
	}
}

// TestKilled: whenever the command is killed, the node has a network; the next run ends the work.
func TestKilled(t *testing.T) {
	for _, c := range []struct{ name, file, text string }{{"a list", "10-a.conflist", main}, {"a single plugin", "10-a.conf", bare}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t, lists+c.file, c.text)
			n.daemon()
			before := n.files()
			for _, verb := range []string{"install", "uninstall"} {
				began := time.Now()
				n.want(exitOK, "", verb)
				took := time.Since(began)
				undo := map[string]string{"install": "uninstall", "uninstall": "install"}[verb]
				n.want(exitOK, "", undo)
				const moments = 12
				stops := map[string]bool{}
				for i := range moments {
					cmd := n.command(verb)
					n.must(cmd.Start())
					time.Sleep(took * time.Duration(i) / moments)
					_ = cmd.Process.Kill()
					_ = cmd.Wait()
					stops[fmt.Sprint(n.works(), slices.Sorted(keys(n.files())))] = true
					if i%4 == 3 { // else the next run finds what this one left
						n.want(exitOK, "", undo)
					}
				}
				t.Logf("%s: %d moments, %d different states", verb, moments, len(stops))
				n.want(exitOK, "", verb)
			}
			if diff := cmp.Diff(before, n.files()); diff != "" {
				t.Errorf("in the end: %s", diff)
			}
		})
	}
}

func keys(m map[string]string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for k := range m {
			if !yield(k) {
				return
			}
		}
	}
}

// TestStatus names containers without rules, and how they get them.
func TestStatus(t *testing.T) {
	n := newNode(t, lists+"10-a.conflist", main)
	n.daemon(api.Unprotected{Namespace: "shop", Name: "db-0", Reason: "it was started before Bulkhead was installed", Restart: "kubectl delete pod --namespace shop db-0"},
		api.Unprotected{Namespace: "kube-system", Name: "proxy", HostNetwork: true})
	n.want(exitOK, "", "install")
	out := n.want(exitProblem, "no rules   shop/db-0: it was started before Bulkhead was installed; bulkhead adopt shop/db-0, or restart it: kubectl delete pod --namespace shop db-0", "status")
	if !strings.Contains(out, "host net   kube-system/proxy") {
		t.Error(out)
	}
	n.must(os.Remove(n.root + plugins + pluginName))
	n.want(exitProblem, "no container can start", "status")
	n.want(exitOK, "", "install")
	n.works()
}
