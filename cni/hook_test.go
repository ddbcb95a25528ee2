package cni_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// hookRun calls the built hook as Podman does, with a container's state, and returns its exit code and stderr.
func hookRun(t *testing.T, state string, argv ...string) (code int, stderr string) {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	var out bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(state), &out
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), strings.TrimSpace(out.String())
}

// bundle writes a container's config.json with the given namespaces and returns the container's state. A pid of 0 means
// that the container has ended.
func bundle(t *testing.T, pid int, namespaces string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(`{"linux": {"namespaces": [{"type": "mount"}`+namespaces+`]}}`), 0o644); err != nil {
		t.Fatal(err)
	}
	state, err := json.Marshal(map[string]any{"id": "web1", "pid": pid, "bundle": dir, "status": "creating"})
	if err != nil {
		t.Fatal(err)
	}
	return string(state)
}

// TestHook checks which requests the daemon receives for each combination of namespaces that Podman can give a
// container.
func TestHook(t *testing.T) {
	roottest.Need(t)
	d := &daemon{socket: filepath.Join(t.TempDir(), "api.sock")}
	d.start(t)
	pod := newPod(t)
	process := exec.Command("nsenter", "--net="+pod, "sleep", "60") // a process in a namespace that the runtime created
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = process.Process.Kill(); _ = process.Wait() }()
	pid := process.Process.Pid
	hook := []string{filepath.Join(plugin(t), "bulkhead-cni"), "hook", "--socket", d.socket}
	add := func(netns string) []api.CNIRequest {
		return []api.CNIRequest{{Command: "ADD", ContainerID: "web1", NetNS: netns, IfName: "all"}}
	}
	own := fmt.Sprintf(`, {"type": "network", "path": %q}`, pod)
	for _, c := range []struct {
		name, state string
		want        []api.CNIRequest
	}{
		{"a network of its own", bundle(t, pid, own), add(pod)},
		{"a user namespace: the network comes later", bundle(t, pid, `, {"type": "network"}, {"type": "user"}`), add(fmt.Sprintf("/proc/%d/ns/net", pid))},
		{"none", bundle(t, pid, `, {"type": "network"}`), nil},
		{"the host's", bundle(t, pid, ""), nil},
		{"another container's", bundle(t, pid, fmt.Sprintf(`, {"type": "network", "path": "/proc/%d/ns/net"}`, pid)), nil},
		{"the end", bundle(t, 0, `, {"type": "network", "path": "/run/netns/is-gone"}`), []api.CNIRequest{{Command: "DEL", ContainerID: "web1"}}},
		{"the end in a namespace that stays", bundle(t, 0, own), nil},
		{"the end without a bundle", `{"id": "web1", "bundle": "/nowhere"}`, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			if code, stderr := hookRun(t, c.state, hook...); code != 0 {
				t.Errorf("exit %d: %s", code, stderr)
			}
			if diff := cmp.Diff(c.want, d.take()); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestHookFails checks the error messages that the user who starts the container sees.
func TestHookFails(t *testing.T) {
	roottest.Need(t)
	d := &daemon{socket: filepath.Join(t.TempDir(), "api.sock"), answer: refuse(api.BadRequest, "4096 workloads, limit 4096")}
	d.start(t)
	pod, bin := newPod(t), filepath.Join(plugin(t), "bulkhead-cni")
	state := bundle(t, os.Getpid(), fmt.Sprintf(`, {"type": "network", "path": %q}`, pod))
	missingSocket := filepath.Join(t.TempDir(), "away.sock")
	user := []string{"unshare", "--user"} // a user namespace in which the node's root is not mapped
	for _, c := range []struct {
		name, state string
		argv        []string
		want        string // expected on stderr; the prefix "0 " means that the container starts
	}{
		{"no daemon", state, []string{bin, "hook", "--socket", missingSocket}, "bulkheadd is unreachable: the container would start without its rules; try again later"},
		{"refused", state, []string{bin, "hook", "--socket", d.socket}, "4096 workloads, limit 4096"},
		{"policy open", state, []string{bin, "hook", "--socket", missingSocket, "--failure-policy", "open"}, "0 runs without rules until bulkheadd adopts it"},
		{"rootless", state, append(user[:2:2], bin, "hook", "--socket", d.socket), "0 web1 runs without rules"},
		{"rootless, policy open", state, append(user[:2:2], bin, "hook", "--socket", missingSocket, "--failure-policy", "open"), "0 rootless containers"},
		{"no state", "", []string{bin, "hook"}, "no container's state on stdin"},
		{"no bundle", `{"id": "web1", "pid": 1, "bundle": "/nowhere"}`, []string{bin, "hook"}, "open /nowhere/config.json: no such file"},
		{"wrong policy", state, []string{bin, "hook", "--failure-policy", "ajar"}, `"ajar": want auto, closed or open`},
		{"wrong word", state, []string{bin, "hook", "instal"}, "instal: unexpected"},
	} {
		t.Run(c.name, func(t *testing.T) {
			code, stderr := hookRun(t, c.state, c.argv...)
			want, starts := strings.CutPrefix(c.want, "0 ")
			if (code == 0) != starts || !strings.Contains(stderr, want) {
				t.Errorf("exit %d: %s\nwant %q", code, stderr, c.want)
			}
		})
	}
	list, err := cni.Journal{Dir: cni.PendingDir(missingSocket)}.List()
	if err != nil || len(list) != 1 || list[0].Request.ContainerID != "web1" {
		t.Errorf("the journal holds %+v, %v; want the container that started", list, err)
	}
}

// TestHookFile checks that InstallHook writes a single complete file, and that RemoveHook leaves nothing behind.
func TestHookFile(t *testing.T) {
	bin, dir := filepath.Join(plugin(t), "bulkhead-cni"), filepath.Join(t.TempDir(), "hooks.d")
	c := cni.DefaultConfig()
	c.Open = true
	file, err := cni.InstallHook(dir, bin, c)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	want := `{"version":"1.0.0","hook":{"path":"BIN","args":["bulkhead-cni","hook","--socket","/run/bulkhead/api.sock","--failure-policy","open","--timeout","10s"]},` +
		`"when":{"annotations":{"^io\\.container\\.manager$":"^libpod$"}},"stages":["createRuntime","poststop"]}`
	var plain bytes.Buffer
	if err := json.Compact(&plain, text); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Replace(want, "BIN", bin, 1), plain.String()); diff != "" {
		t.Error(diff)
	}
	for _, program := range []string{filepath.Join(dir, "nothing"), file, "bulkhead-cni"} {
		if _, err := cni.InstallHook(dir, program, c); err == nil || !strings.Contains(err.Error(), "the hook's program") {
			t.Errorf("program %s: %v", program, err)
		}
	}
	for _, want := range []bool{true, false} {
		if was, err := cni.RemoveHook(dir); err != nil || was != want {
			t.Errorf("remove: %v, %v; want %v", was, err, want)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left in the folder: %v, %v", left, err)
	}
}
