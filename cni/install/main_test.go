package install

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/skel"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
)

// commandEnv has the test program be the command, and not the tests.
const commandEnv = "BULKHEAD_TEST_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv("CNI_COMMAND") != "" { // it was copied to a runtime's folder, and is called there
		skel.PluginMainFuncs(Funcs(), cni.Versions, "")
		if os.Getenv("CNI_COMMAND") == "VERSION" {
			syscall.Exit(0) // this call has no GORACE, so the race detector would sleep for a second in os.Exit
		}
		os.Exit(0)
	}
	if os.Getenv(commandEnv) != "" {
		reloadWait, istioWait = 0, 0 // no other program reads these files
		os.Exit(Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	goleak.VerifyTestMain(m)
}

// node is the files of one, in a folder, with a daemon that takes every container.
type node struct {
	t      *testing.T
	root   string
	status atomic.Pointer[api.Status] // of its daemon
}

const (
	lists   = "/etc/cni/net.d/"
	plugins = "/opt/cni/bin/"
)

// newNode makes one whose containers get a network from the files given: pairs of path and text.
func newNode(t *testing.T, files ...string) *node {
	t.Helper()
	root, err := os.MkdirTemp("", "bhin") // short, for a socket's path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(root) })
	n := &node{t: t, root: root}
	n.status.Store(&api.Status{})
	if os.Geteuid() == 0 { // in memory: a disk takes long to say that it has a program
		n.must(unix.Mount("tmpfs", root, "tmpfs", 0, ""))
		t.Cleanup(func() { n.must(unix.Unmount(root, unix.MNT_DETACH)) })
	}
	for _, dir := range []string{lists, plugins, "/run/bulkhead", "/var/lib/bulkhead"} {
		n.must(os.MkdirAll(root+dir, 0o755))
	}
	for i := 0; i < len(files); i += 2 {
		n.write(files[i], files[i+1])
	}
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) write(path, text string) {
	n.t.Helper()
	n.must(os.MkdirAll(filepath.Dir(n.root+path), 0o755))
	n.must(os.WriteFile(n.root+path, []byte(text), 0o644))
}

// daemon answers on the node's socket until the test ends.
func (n *node) daemon(without ...api.Unprotected) {
	n.t.Helper()
	l, err := net.Listen("unix", n.root+api.DefaultSocket)
	n.must(err)
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+api.PathCNI, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("GET "+api.PathUnprotected, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(without) })
	mux.HandleFunc("GET "+api.PathStatus, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(n.status.Load()) })
	s := &http.Server{Handler: mux}
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	n.t.Cleanup(func() { s.Close(); <-done })
}

// command is bulkhead-cni in a container that sees the node's files.
func (n *node) command(args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", append(args, "--root", n.root)...)
	cmd.Env = append(os.Environ(), commandEnv+"=1")
	return cmd
}

// run runs it to its end.
func (n *node) run(args ...string) (out string, code int) {
	n.t.Helper()
	cmd := n.command(args...)
	text, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		n.t.Fatal(err)
	}
	return string(text), cmd.ProcessState.ExitCode()
}

// want runs it and compares how it ends.
func (n *node) want(code int, hasSettings string, args ...string) string {
	n.t.Helper()
	out, got := n.run(args...)
	if got != code || !strings.Contains(out, hasSettings) {
		n.t.Fatalf("%s: exit %d, want %d, and %q in:\n%s", strings.Join(args, " "), got, code, hasSettings, out)
	}
	return out
}

// files is all that lies in the runtime's folders, by name.
func (n *node) files() map[string]string {
	n.t.Helper()
	out := map[string]string{}
	for _, dir := range []string{lists, plugins} {
		entries, err := os.ReadDir(n.root + dir)
		n.must(err)
		for _, e := range entries {
			text, err := os.ReadFile(n.root + dir + e.Name())
			n.must(err)
			out[dir+e.Name()] = string(text)
		}
	}
	return out
}

// works says what a runtime would make of the node: its first file by name must be whole, and each plugin of ours
// that it names there. It returns the chain.
func (n *node) works() []string {
	n.t.Helper()
	files, err := libcni.ConfFiles(n.root+lists, []string{".conf", ".conflist", ".json"})
	n.must(err)
	if len(files) == 0 {
		n.t.Fatal("no network is left")
	}
	var list *libcni.NetworkConfigList
	if text, err := os.ReadFile(files[0]); strings.HasSuffix(files[0], ".conflist") {
		n.must(err)
		list, err = libcni.NetworkConfFromBytes(text)
		n.must(err)
	} else {
		conf, err := libcni.ConfFromBytes(text) //lint:ignore SA1019 runtimes read such files by these two
		n.must(err)
		list, err = libcni.ConfListFromConf(conf) //lint:ignore SA1019 as above
		n.must(err)
	}
	var out []string
	for _, p := range list.Plugins {
		if out = append(out, p.Network.Type); p.Network.Type == pluginName {
			n.must(runs(n.root + plugins + pluginName))
		}
	}
	return out
}

// self is this program.
func self(t *testing.T) []byte {
	t.Helper()
	text, err := os.ReadFile("/proc/self/exe")
	if err != nil || !bytes.HasPrefix(text, []byte("\x7fELF")) {
		t.Fatal(err)
	}
	return text
}
