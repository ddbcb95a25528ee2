package lab

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// TestDetach holds that a pod can go and come back.
func TestDetach(t *testing.T) {
	l := up(t, Options{Manifests: fixture, NoBulkhead: true, NoListen: true})
	if err := l.Detach(t.Context(), "shop/b"); err != nil {
		t.Fatal(err)
	}
	if p, _ := l.Pod("shop/b"); mounted(p.Path()) {
		t.Error("its namespace is still there")
	}
	if err := l.Attach(t.Context(), "shop/b"); err != nil {
		t.Fatal(err)
	}
	check(t, l, map[string]string{"shop/a shop/b TCP/8080": "allow by shop/b"})
}

// nothingOf holds that no trace of a lab is left: no namespace, process or file.
func nothingOf(t *testing.T, name string) {
	t.Helper()
	entries, err := os.ReadDir(nsDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "bh"+name+"-") {
			t.Errorf("namespace %s is left", e.Name())
		}
	}
	if _, err := os.Lstat(filepath.Join(root, name)); !os.IsNotExist(err) {
		t.Errorf("%s is left: %v", filepath.Join(root, name), err)
	}
	procs, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range procs {
		b, err := os.ReadFile(p)
		if err == nil && bytes.Contains(b, []byte(filepath.Join(root, name))) {
			t.Errorf("process %s is left: %q", p, b)
		}
	}
}

// world is what of the machine a lab could leave behind.
func world(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	for name, argv := range map[string][]string{
		"links":  {"ip", "-o", "link"},
		"routes": {"ip", "route", "show", "table", "all"},
		"rules":  {"nft", "list", "ruleset"},
	} {
		b, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v: %s", argv, err, b)
		}
		out[name] = string(b)
	}
	return out
}

// TestDownLeavesNothing takes labs down in every state that they may be in.
func TestDownLeavesNothing(t *testing.T) {
	roottest.Need(t)
	before := world(t)
	for name, harm := range map[string]func(t *testing.T, l *Lab){
		"whole": func(*testing.T, *Lab) {},
		"agent killed": func(t *testing.T, l *Lab) {
			for pid, what := range recorded(l.Dir) {
				if what == "agent" {
					kill(t, pid)
				}
			}
		},
		"a node's name gone": func(t *testing.T, l *Lab) {
			if err := removeNamespace(l.Nodes[0].NetNS); err != nil {
				t.Fatal(err)
			}
		},
		"state gone": func(t *testing.T, l *Lab) {
			if err := os.Remove(l.file()); err != nil {
				t.Fatal(err)
			}
		},
		"pids gone": func(t *testing.T, l *Lab) {
			p, err := l.Start("shop/a", User, nil, "sleep", "1003")
			if err != nil {
				t.Fatal(err)
			}
			sleeps(t, p)
			for pid := range recorded(l.Dir) {
				l.forget(pid)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := up(t, Options{Manifests: fixture, NoBulkhead: true})
			harm(t, l)
			for range 2 {
				if err := Down(l.Name); err != nil {
					t.Error(err)
				}
			}
			nothingOf(t, l.Name)
		})
	}
	if d := cmp.Diff(before, world(t)); d != "" {
		t.Errorf("the machine's own namespace (-before +after):\n%s", d)
	}
}

func kill(t *testing.T, pid int) {
	t.Helper()
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
}

// TestAgentEndsWithItsFolder holds that the agent, which is in none of the lab's namespaces, goes when
// somebody removes the lab's files by hand.
func TestAgentEndsWithItsFolder(t *testing.T) {
	roottest.Need(t)
	l := up(t, Options{Manifests: fixture, NoBulkhead: true})
	if err := os.RemoveAll(l.Dir); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { l.wg.Wait(); close(ended) }() // ends with the agent
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("the agent goes on without its folder")
	}
	if err := Down(l.Name); err != nil {
		t.Error(err)
	}
	nothingOf(t, l.Name)
}

// TestInterruptedUp holds that an Up whose context ends at any moment leaves nothing.
func TestInterruptedUp(t *testing.T) {
	roottest.Need(t)
	for _, after := range []time.Duration{0, 30 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond} {
		ctx, cancel := context.WithTimeout(t.Context(), after)
		name := "int" + suffix()
		l, err := Up(ctx, Options{Name: name, Manifests: fixture, NoBulkhead: true})
		cancel()
		if err == nil {
			if err := l.Down(); err != nil { // it was faster
				t.Error(err)
			}
		}
		nothingOf(t, name)
	}
}

// TestKilledUp holds that `bulkhead-lab down` clears up after an `up` that was killed.
func TestKilledUp(t *testing.T) {
	roottest.Need(t)
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(file, []byte(fixture), 0o644); err != nil {
		t.Fatal(err)
	}
	bin, err := FindBin("")
	if err != nil {
		t.Fatal(err)
	}
	for _, after := range []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond} {
		name := "kill" + suffix()
		cmd := exec.Command(filepath.Join(bin, "bulkhead-lab"), "up", "-f", file, "--name", name, "--no-bulkhead")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(after)
		_ = cmd.Process.Kill() // it may have been faster
		_ = cmd.Wait()
		out, err := exec.Command(filepath.Join(bin, "bulkhead-lab"), "down", "--name", name).CombinedOutput()
		if err != nil {
			t.Errorf("down: %v: %s", err, out)
		}
		nothingOf(t, name)
	}
}
