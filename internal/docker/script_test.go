package docker

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/cni"
)

// testHost has the wrapper and a runc that prints its arguments, both in a directory of the test.
type testHost struct {
	host
	dir, program string
}

func newTestHost(t *testing.T, config *cni.Config) *testHost {
	h := &testHost{dir: filepath.Join(t.TempDir(), "it's here")}
	original := wrapperFile
	t.Cleanup(func() { wrapperFile = original })
	wrapperFile = h.dir + "/local/runc"
	h.program = h.dir + "/bulkhead-cni"
	h.execRoot = defaultExecRoot
	h.searchPath = h.dir + "/local:relative::" + h.dir + "/local/../local:" + h.dir + "/real:/usr/bin:/bin"
	write(t, h.dir+"/real/runc", "#!/bin/sh\necho runc \"$@\"")
	write(t, wrapperFile, string(wrapperText(invocation{h.program, "/data", config}, h.execRoot)))
	return h
}

func (h *testHost) run(file, args string) (out string, ok bool) {
	cmd := exec.Command(file, strings.Fields(args)...)
	cmd.Env = []string{"PATH=" + h.searchPath}
	text, err := cmd.Output()
	return strings.TrimSpace(string(text)), err == nil
}

const dockerRoot = "--root /var/run/docker/runtime-runc/moby"

func TestWrapper(t *testing.T) {
	const (
		crash      = `[ "$1" != docker-runtime ] || exit 2`
		oldRelease = `[ "$1" = help ] || exit 2`
		start      = dockerRoot + " start id"
		killed     = "runc " + dockerRoot + " kill id KILL"
	)
	for _, tt := range []struct {
		name, program, args string
		open                bool
		refusal             string // the output if the call fails; otherwise it reaches runc unchanged
	}{
		{name: "program removed", args: start},
		{name: "accepted", program: "exit 0", args: start},
		{name: "refused", program: "echo refused; exit 1", args: start, refusal: "refused"},
		{name: "refused although open", program: "echo refused; exit 1", args: start, open: true, refusal: "refused"},
		{name: "crash", program: crash, args: start, refusal: killed},
		{name: "crash of every command", program: "exit 2", args: start, refusal: killed},
		{name: "killed", program: "kill -KILL $$", args: start, refusal: killed},
		{name: "crash while open", program: crash, args: start, open: true},
		{name: "crash in delete", program: crash, args: dockerRoot + " delete --force id"},
		{name: "release without the command", program: oldRelease, args: start},
		{name: "other command", program: "echo refused; exit 1", args: dockerRoot + " kill id"},
		{name: "containerd", program: "echo refused; exit 1", args: "--root /run/containerd/runc/k8s.io start id"},
		{name: "Podman", program: "echo refused; exit 1", args: "start id"},
		{name: "rootless Docker", program: "echo refused; exit 1", args: "--root /run/user/1000/docker/runtime-runc/moby start id"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			config := cni.DefaultConfig()
			config.Open = tt.open
			config.Socket = filepath.Join(t.TempDir(), "it's missing", "api.sock")
			h := newTestHost(t, config)
			if tt.program != "" {
				write(t, h.program, "#!/bin/sh\n"+tt.program)
			}
			want := "runc " + tt.args
			if tt.refusal != "" {
				want = tt.refusal
			}
			if out, ok := h.run(wrapperFile, tt.args); out != want || ok != (tt.refusal == "") {
				t.Errorf("got %q, success %v; want %q", out, ok, want)
			}
			if _, err := os.Stat(filepath.Join(refusedDir(config.Socket), "id")); (err == nil) != (tt.refusal == killed) {
				t.Errorf("the note for a later start: %v", err)
			}
		})
	}
}

// The registered script keeps the arguments of its runtime, and the wrapper behind it does not call bulkhead-cni again.
func TestRegisteredScript(t *testing.T) {
	h := newTestHost(t, cni.DefaultConfig())
	write(t, h.program, "#!/bin/sh\necho called")
	file := write(t, h.dir+"/script", string(registeredText(invocation{h.program, "/data", cni.DefaultConfig()}, "gpu", []string{"runc", "a  b"})))
	if got := readPrevious(file); got != "gpu" {
		t.Errorf("previous runtime %q", got)
	}
	if out, _ := h.run(file, dockerRoot+" start id"); out != "called\nrunc a  b "+dockerRoot+" start id" {
		t.Errorf("got %q", out)
	}
}

func TestReachesWrapper(t *testing.T) {
	h := newTestHost(t, cni.DefaultConfig())
	write(t, h.program, "#!/bin/sh")
	chaining := write(t, h.dir+"/gpu", "#!/bin/sh\nexec runc \"$@\"")
	for runtime, want := range map[string]bool{"runc": true, chaining: true, h.dir + "/real/runc": false, "missing": false} {
		if got := h.reachesWrapper(t.Context(), []string{runtime}); got != want {
			t.Errorf("%s: got %v", runtime, got)
		}
	}
	h.execRoot = "/run/moved"
	if h.reachesWrapper(t.Context(), []string{"runc"}) {
		t.Error("the wrapper does not know the new exec-root")
	}
}

func TestObstacle(t *testing.T) {
	h := newTestHost(t, cni.DefaultConfig())
	for path, want := range map[string]string{h.searchPath: "", h.dir + "/real:" + h.dir + "/local": "leads to", h.dir: "lacks"} {
		h.searchPath = path
		if got := h.obstacle(); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	write(t, wrapperFile, "the real runc")
	if got := h.obstacle(); !strings.Contains(got, "another program") {
		t.Errorf("got %q", got)
	}
	if err := (Installer{}).removeWrapper(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(wrapperFile); err != nil {
		t.Errorf("the real runc was removed: %v", err)
	}
}
