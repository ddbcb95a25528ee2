package procinfo

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// The programs are copies of sleep. Images and restarts are tested with real engines, in test/runtime.
func TestProgramsWithoutFile(t *testing.T) {
	path, err := exec.LookPath("sleep")
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	check := func(cmd *exec.Cmd, afterStart func() error, want string) {
		t.Helper()
		cmd.Args = []string{"sleep", "600"}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
		if err := afterStart(); err != nil {
			t.Fatal(err)
		}
		if got := notInImage(cmd.Process.Pid, processIDs(), threadTime()+time.Minute); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	copied := filepath.Join(t.TempDir(), "sleep")
	if err := os.WriteFile(copied, data, 0o700); err != nil {
		t.Fatal(err)
	}
	check(exec.Command(copied), func() error { return os.Remove(copied) }, program.Deleted)

	fd, err := unix.MemfdCreate("sleep", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	memory := os.NewFile(uintptr(fd), "memory")
	defer memory.Close()
	if _, err := memory.Write(data); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/proc/self/fd/3")
	cmd.ExtraFiles = []*os.File{memory}
	check(cmd, func() error { return nil }, program.InMemory)
}

func TestLayersOfOverlay(t *testing.T) {
	for options, want := range map[string][]string{
		"rw,lowerdir=/l/a:/l/b,upperdir=/u/diff,workdir=/u/work":   {"/l/a", "/l/b"},
		"rw,lowerdir+=/l/a,lowerdir+=/l/b,upperdir=/u/diff":        {"/l/a", "/l/b"},
		"rw,lowerdir=2/fs:1/fs,upperdir=/snapshots/3/fs,index=off": {"/snapshots/2/fs", "/snapshots/1/fs"},
	} {
		if got := parseOverlay(options).lower; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
	if has, known := parseOverlay("lowerdir=l/a,upperdir=u/diff").hasBelow("/bin/app", file{}); has || known {
		t.Errorf("layers at an unknown place: got has %t and known %t, want neither", has, known)
	}
}
