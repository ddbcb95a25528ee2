package firewall

import (
	"bufio"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// foreignOwnerEnv makes the test binary act as a process in the container that takes ownership of our table. Its value
// selects the method.
const foreignOwnerEnv = "BULKHEAD_TEST_FOREIGN_OWNER"

// TestForeignOwner is the helper process for foreignOwnerEnv. It keeps the table until its standard input is closed.
func TestForeignOwner(t *testing.T) {
	how := os.Getenv(foreignOwnerEnv)
	if how == "" {
		return
	}
	file, err := netns.OpenNode("")
	if err != nil {
		t.Fatal(err)
	}
	takeTable := func() (*nft.Socket, error) {
		s, err := nft.OpenSocket(file, "the container")
		if err != nil {
			return nil, err
		}
		table := &Table{Family: FamilyINet, Name: TableName}
		b := nft.NewBatch() // take over the unowned table, and replace it with one that accepts everything
		b.NewTable(table, nft.TableOwner|nft.TablePersist)
		if err := s.Commit(b); err != nil {
			return s, err
		}
		b = nft.NewBatch()
		nft.EncodeChange(Change{Op: DeleteTable, Table: table}, b, 0)
		b.NewTable(table, nft.TableOwner|nft.TablePersist)
		return s, s.Commit(b)
	}
	s, err := takeTable()
	if err != nil {
		t.Fatal(err)
	}
	switch how {
	case "hide":
		// A socket that is in transit in a Unix socket appears in no process's descriptor table.
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
		if err == nil {
			err = unix.Sendmsg(pair[0], []byte{1}, unix.UnixRights(s.FD), nil, 0)
		}
		if err == nil {
			err = s.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	case "loop":
		go func() {
			for {
				if again, err := takeTable(); err == nil {
					s = again
				}
			}
		}()
	}
	fmt.Println("taken")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// testForeignOwner starts the helper process in a namespace and waits until it is ready. stop ends the process.
func testForeignOwner(t *testing.T, path, how string) (pid int, stop func()) {
	t.Helper()
	c := exec.Command("ip", "netns", "exec", filepath.Base(path), os.Args[0], "-test.run=^TestForeignOwner$", "-test.v")
	c.Env = append(os.Environ(), foreignOwnerEnv+"="+how)
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	var text []string
	for lines.Scan() && lines.Text() != "taken" {
		text = append(text, lines.Text())
	}
	if lines.Text() != "taken" {
		t.Fatalf("the foreign owner got nothing: %s", strings.Join(text, "\n"))
	}
	stopped := false
	stop = func() {
		if !stopped {
			stopped = true
			_ = in.Close()
			_ = c.Wait()
		}
	}
	t.Cleanup(stop)
	return c.Process.Pid, stop
}

// TestTableTakeover lets root in the container take our table while neither the daemon nor the holder runs. The next
// daemon must recover the table, or else put its rules in a fallback table. In both cases denied traffic stays denied,
// and the takeover is reported.
func TestTableTakeover(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		how      string
		fallback bool
	}{{"hold", false}, {"hide", true}} {
		t.Run(c.how, func(t *testing.T) {
			node := newTestNode(t)
			w, peer := node.workload(t), node.workload(t)
			peer.serve(t, 80, 53)
			w.unguarded() // so that only the table in the namespace filters
			sides := egress(testEntry(peer.v4.String(), identity.TCP, 81, 81))
			w.apply(t, policy.Enforce, sides)
			w.close(t)
			to := netip.AddrPortFrom(peer.v4, 80)
			pid, stop := testForeignOwner(t, w.path, c.how)
			var sink recordSink
			reader := sink.join(t, testReaders(t), ReaderConfig{Namespace: w.path, Workload: "cart", Confirm: true})
			w.ns = testOpen(t, Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}})
			w.ns.LogTo(reader)
			w.apply(t, policy.Enforce, sides)
			takeovers := w.ns.Seizures()
			if len(takeovers) != 1 || (takeovers[0].Beside != "") != c.fallback || !c.fallback && (takeovers[0].PID != pid || takeovers[0].Process == "") {
				t.Errorf("takeovers: %+v", takeovers)
			} else {
				t.Log(takeovers[0])
			}
			if w.talks("tcp", to, 300*time.Millisecond) {
				t.Error("what is denied got through")
			}
			// Flow records are confirmed and counted in whichever table has our rules.
			wait.Text(t, "the record of what was denied", "TCP/80", func() string { return recordText(sink.all()) })
			if s := reader.Stats(); s.Forged != 0 || s.Doubtful != 0 {
				t.Errorf("records of our own rules: %+v", s)
			}
			if n := testMeterDenied(t, w); n != 1 {
				t.Errorf("the meter finds %d denied peers, want 1", n)
			}
			if err := w.ns.Check(); err != nil {
				t.Errorf("check: %v", err)
			}
			if list := kerneltest.In(t, w.path, "nft", "list", "tables"); strings.Contains(list, "inet bulkhead-") != c.fallback {
				t.Errorf("tables: %s", list)
			}
			if got := strings.Join(w.ns.Warnings(), "\n"); strings.Contains(got, "is owned by another process") != c.fallback {
				t.Errorf("warnings: %s", got)
			}
			// Another restart gives the same result.
			w.close(t)
			w.ns = testOpen(t, Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}})
			w.apply(t, policy.Enforce, sides)
			if w.talks("tcp", to, 300*time.Millisecond) {
				t.Error("what is denied got through after a restart")
			}
			// After the other process releases the table, only one table remains.
			stop()
			if err := w.ns.Check(); c.fallback && err == nil {
				t.Error("that the table is free again is not noticed")
			}
			w.apply(t, policy.Enforce, sides)
			if err := w.ns.Check(); err != nil {
				t.Errorf("check: %v", err)
			}
			if list := kerneltest.In(t, w.path, "nft", "list", "tables"); list != "table netdev bulkhead-eth0\ntable inet bulkhead\n" && list != "table inet bulkhead\ntable netdev bulkhead-eth0\n" {
				t.Errorf("tables left:\n%s", list)
			}
			if w.talks("tcp", to, 300*time.Millisecond) {
				t.Error("what is denied got through at the end")
			}
		})
	}
}

// testMeterDenied returns the number of elements in the denied sets.
func testMeterDenied(t *testing.T, w *testWorkload) (n int) {
	t.Helper()
	m, err := NewMeter(MeterConfig{Namespace: w.path, Of: w.ns})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	u, err := m.Read()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range u.Sets {
		if strings.HasPrefix(s.Set, "denied") {
			n += s.Elements
		}
	}
	return n
}

// TestTakeoverInALoop races with a process that keeps taking the table.
func TestTakeoverInALoop(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	w := node.workload(t)
	sides := both(egress(), ingress())
	w.apply(t, policy.Enforce, sides)
	w.close(t)
	_, stop := testForeignOwner(t, w.path, "loop")
	w.ns = testOpen(t, Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}})
	w.apply(t, policy.Enforce, sides)
	for _, s := range w.ns.Seizures() {
		t.Log(s)
	}
	if err := w.ns.Check(); err != nil {
		t.Error(err)
	}
	stop()
}

// If a process on the node owns a table, it is another daemon, and Open must fail.
func TestOwnedOnTheNode(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	w := node.workload(t)
	w.apply(t, policy.Learn, policy.Sides{})
	if other, err := Open(Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}}); err == nil {
		_ = other.Close()
		t.Error("a second daemon got the first one's table")
	} else if !strings.Contains(err.Error(), "stop the other bulkheadd") {
		t.Error(err)
	}
	if err := w.ns.Check(); err != nil {
		t.Error(err)
	}
}
