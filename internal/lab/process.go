package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// A process of the lab is known by its pid and the time it was started, in clock ticks since boot:
// a pid alone may be someone else's by the time of down. Each is a file in the lab's pids folder.

// startTime is field 22 of /proc/PID/stat (proc_pid_stat(5)). The name before it may hold anything,
// so fields are counted from its last parenthesis.
func startTime(pid int) (string, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return "", err
	}
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(fields) < 20 {
		return "", fmt.Errorf("/proc/%d/stat: %d fields", pid, len(fields))
	}
	// The first thread of a killed process may be over while others still hold its files and locks.
	if (fields[0] == "Z" || fields[0] == "X") && fields[17] == "1" {
		return "", os.ErrProcessDone
	}
	return fields[19], nil
}

// record notes a process as the lab's.
func (s *State) record(pid int, what string) error {
	start, err := startTime(pid)
	if errors.Is(err, os.ErrProcessDone) || errors.Is(err, os.ErrNotExist) {
		return nil // over already
	}
	if err != nil {
		return err
	}
	dir := filepath.Join(s.Dir, "pids")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, strconv.Itoa(pid)), []byte(start+" "+what+"\n"), 0o644)
}

// forget removes the note of a process that has ended.
func (s *State) forget(pid int) {
	_ = os.Remove(filepath.Join(s.Dir, "pids", strconv.Itoa(pid))) // down clears the folder anyway
}

// recorded lists the lab's own processes that still run, with what they are.
func recorded(dir string) map[int]string {
	out := map[int]string{}
	entries, err := os.ReadDir(filepath.Join(dir, "pids"))
	if err != nil {
		return out
	}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, "pids", e.Name()))
		if err != nil {
			continue
		}
		start, what, _ := strings.Cut(strings.TrimSpace(string(b)), " ")
		if now, err := startTime(pid); err == nil && now == start {
			out[pid] = what
		}
	}
	return out
}

// processesOf lists the processes of a lab without its records, which lack a process whose parent was killed right
// after starting it. They are those in the lab's network namespaces, given by inode, and its agent.
func processesOf(dir string, inodes map[uint64]bool) []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var out []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		if ino, err := inode(fmt.Sprintf("/proc/%d/ns/net", pid)); err == nil && inodes[ino] || isAgent(pid, dir) {
			out = append(out, pid)
		}
	}
	return out
}

// isAgent reports whether a process has the command line of a lab's agent.
func isAgent(pid int, dir string) bool {
	cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return err == nil && strings.HasSuffix(string(cmdline), "/bulkhead-lab\x00agent\x00--dir\x00"+dir+"\x00")
}

// end asks processes to end, gives them two seconds, and kills what is left; it returns when all are
// gone. Zombies count as gone: their parent reaps them. One that waits for a busy disk ends when that has answered.
func end(pids []int) error {
	allEnded := func() bool {
		pids = slices.DeleteFunc(slices.Clone(pids), func(pid int) bool { _, err := startTime(pid); return err != nil })
		return len(pids) == 0
	}
	for _, do := range []struct {
		sig  unix.Signal
		wait time.Duration
	}{{unix.SIGTERM, 2 * time.Second}, {unix.SIGKILL, time.Minute}} {
		for _, pid := range pids {
			_ = unix.Kill(pid, do.sig)       // ESRCH: it ended meanwhile
			_ = unix.Kill(pid, unix.SIGCONT) // a stopped process handles no signal until then
		}
		if wait.Within(do.wait, allEnded) {
			return nil
		}
	}
	return fmt.Errorf("processes %v: still there after SIGKILL", pids)
}

// start runs a program in a namespace, in a session of its own, with its output in a log file.
func (s *State) start(ns, what, log string, argv ...string) (*exec.Cmd, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	run := cmd.Start
	if ns != "" {
		run = func() error { return netns.Enter(nsPath(ns), cmd.Start) }
	}
	if err := run(); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return cmd, s.record(cmd.Process.Pid, what)
}

// tail is the end of a log, for an error that must say why a program does not come up.
func tail(file string) string {
	b, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	if len(b) > 2000 {
		b = b[len(b)-2000:]
	}
	return strings.TrimSpace(string(b))
}
