package netns

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

func threadNamespace(t testing.TB) string {
	t.Helper()
	link, err := os.Readlink(OwnPath)
	if err != nil {
		t.Fatal(err)
	}
	return link
}

func TestEnterRunsInsideAndComesBack(t *testing.T) {
	path := testNamespace(t)
	home := threadNamespace(t)
	var wg sync.WaitGroup
	for range 50 {
		wg.Go(func() {
			err := Enter(path, func() error {
				if threadNamespace(t) == home {
					t.Errorf("the function runs in %v, where the caller is, and not in %s", home, path)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
			if threadNamespace(t) != home {
				t.Error("a caller's thread was moved")
			}
		})
	}
	wg.Wait()
}

func TestEnterReturnsTheError(t *testing.T) {
	path := testNamespace(t)
	want := errors.New("no")
	if err := Enter(path, func() error { return want }); !errors.Is(err, want) {
		t.Errorf("got %v", err)
	}
	err := Enter(path, func() error { runtime.Goexit(); return nil })
	if err == nil || !strings.Contains(err.Error(), "ended its goroutine") {
		t.Errorf("after Goexit: %v", err)
	}
	// Despite the error, all threads are back in the original namespace.
	home := threadNamespace(t)
	elsewhere := func() (list []string) {
		entries, err := filepath.Glob("/proc/self/task/*/ns/net")
		if err != nil || len(entries) == 0 {
			t.Fatal(err)
		}
		for _, e := range entries {
			if link, err := os.Readlink(e); err == nil && link != home {
				list = append(list, e+" in "+link)
			}
		}
		return list
	}
	// A thread of an earlier test may still be returning.
	if !wait.Within(time.Minute, func() bool { return len(elsewhere()) == 0 }) {
		t.Fatalf("left behind: %v", elsewhere())
	}
}

func TestOpenNamespaceRefusesOtherFiles(t *testing.T) {
	dir := t.TempDir()
	file, fifo := filepath.Join(dir, "file"), filepath.Join(dir, "fifo")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ path, want string }{
		{file, "not a network namespace"},
		{fifo, "not a network namespace"},
		{dir, "not a network namespace"},
		{"/proc/self/ns/mnt", "not a network namespace"},
		{filepath.Join(dir, "gone"), "no such file or directory"},
	} {
		if _, err := Open(c.path); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.path, err, c.want)
		}
	}
}

func TestOwnNamespace(t *testing.T) {
	path := testNamespace(t)
	for _, c := range []struct {
		path string
		own  bool
	}{{path, false}, {"/proc/self/ns/net", true}, {"/proc/thread-self/ns/net", true}} {
		if own, err := IsOwn(c.path); err != nil || own != c.own {
			t.Errorf("%s: own %v, %v; want %v", c.path, own, err, c.own)
		}
	}
	// The result is the same if the caller is inside a workload's namespace.
	err := Enter(path, func() error {
		own, err := IsOwn(path)
		if own {
			t.Error("a workload's namespace taken for our own")
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	inside, home := testOpen(t, path), testOpen(t, OwnPath)
	if same, err := Same(inside, testOpen(t, path)); err != nil || !same {
		t.Errorf("same as itself: %v, %v", same, err)
	}
	if same, err := Same(inside, home); err != nil || same {
		t.Errorf("same as the process's: %v, %v", same, err)
	}
}

func testOpen(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// testNamespace creates a network namespace and returns its path. It is deleted when the test ends.
func testNamespace(t *testing.T) string {
	t.Helper()
	roottest.Need(t)
	name := fmt.Sprintf("bhns%x", rand.Uint32())
	testRun(t, "ip", "netns", "add", name)
	t.Cleanup(func() { testRun(t, "ip", "netns", "del", name) })
	return "/run/netns/" + name
}

func testRun(t *testing.T, argv ...string) {
	t.Helper()
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(argv, " "), err, out)
	}
}
