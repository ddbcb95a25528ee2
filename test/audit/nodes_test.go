package audit

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/test/cluster"
)

func TestMain(m *testing.M) {
	remove, err := lab.Programs()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer remove()
	m.Run()
}

// nodes is a cluster in mode enforce. Node n1 has the pods a1, b1 and c1, and so on. Only service a may call b.
type nodes struct {
	*cluster.Fixture
	t *testing.T
}

func newNodes(t *testing.T, count int, config map[string]any) *nodes {
	return newNodesWith(t, count, lab.Options{Config: config})
}

func newNodesWith(t *testing.T, count int, options lab.Options) *nodes {
	roottest.Need(t)
	options.Config["labelOrder"] = []string{"app"}
	f, err := cluster.Up(t.Context(), count, options)
	must(t, err)
	t.Cleanup(func() { must(t, f.Down()) })

	files := []api.File{{Name: "test.yaml", Data: cluster.Only("b", "b", "a")}}
	result, err := f.API("n1").Apply(t.Context(), api.ApplyRequest{Files: files, Wait: "1m"})
	if err != nil || slices.ContainsFunc(result.Nodes, func(n api.NodeForce) bool { return !n.InForce }) {
		t.Fatalf("the policy is not active on all nodes: %+v, %v", result.Nodes, err)
	}
	return &nodes{f, t}
}

// run runs a command on n1.
func (n *nodes) run(args ...string) (string, error) {
	args = append([]string{"--socket", n.Node("n1").Socket()}, args...)
	out, err := exec.CommandContext(n.t.Context(), filepath.Join(n.Bin, "bulkhead"), args...).CombinedOutput()
	return string(out), err
}

// prints repeats a command until its output matches, and returns the groups.
func (n *nodes) prints(pattern string, args ...string) (groups []string) {
	n.t.Helper()
	want := regexp.MustCompile(pattern)
	until(n.t, func() error {
		out, err := n.run(args...)
		if groups = want.FindStringSubmatch(out); groups == nil {
			return fmt.Errorf("bulkhead %v does not print %s (%v):\n%s", args, pattern, err, out)
		}
		n.t.Logf("bulkhead %v\n%s", args, out)
		return nil
	})
	return groups
}

// call repeats a call until it has the wanted result.
func (n *nodes) call(client, server string, passes bool) {
	n.t.Helper()
	until(n.t, func() error {
		if err := n.Call("shop/"+client, n.Addr("shop/"+server, true), time.Second); (err == nil) != passes {
			return fmt.Errorf("%s calls %s: %v; want that it passes: %v", client, server, err, passes)
		}
		return nil
	})
}

// stopGracefully is like StopDaemon, but never kills a daemon that is slow to store and export its last rows.
func (n *nodes) stopGracefully(node string) {
	pid := n.DaemonPID(node)
	if pid <= 0 {
		n.t.Fatal("the daemon is not running")
	}
	must(n.t, syscall.Kill(pid, syscall.SIGTERM))
	until(n.t, func() error {
		if n.DaemonPID(node) == pid {
			return fmt.Errorf("the daemon still runs as process %d", pid)
		}
		return nil
	})
}

func until(t *testing.T, check func() error) {
	t.Helper()
	wait.For(t, "the nodes", check)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
