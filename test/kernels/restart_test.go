package kernels

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/holder"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/kernelprofile"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// do stops or starts the daemon or the holder.
func (s shop) do(t *testing.T, steps ...string) {
	t.Helper()
	for _, step := range steps {
		switch step {
		case "stop daemon":
			must(t, s.StopDaemon(s.node.Name))
		case "kill daemon":
			must(t, s.KillDaemon(s.node.Name))
		case "start daemon":
			must(t, s.StartDaemon(t.Context(), s.node.Name))
		case "stop holder", "start holder":
			must(t, s.Holding(t.Context(), s.node.Name, step == "start holder"))
		default:
			t.Fatalf("unknown step %q", step)
		}
	}
}

func (s shop) heldSockets(t *testing.T) int {
	t.Helper()
	c := holder.New(filepath.Join(s.node.Dir, "holder.sock"))
	defer c.Close()
	sockets, err := c.List()
	must(t, err)
	for _, f := range sockets {
		must(t, f.Close())
	}
	return len(sockets)
}

// nft runs nft in a namespace of the lab.
func nft(t *testing.T, namespace, command string) string {
	t.Helper()
	out, err := exec.Command("nsenter", "--net="+namespace, "nft", command).CombinedOutput()
	if err != nil {
		t.Fatalf("nft %s: %v: %s", command, err, out)
	}
	return string(out)
}

func TestRestarts(t *testing.T) {
	for _, row := range []struct{ name, without, chain string }{
		{"this kernel", "", ""},
		{"before 6.9", "persist", ""},
		{"before 6.9 with Kata", "persist", "kata"},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Setenv(kernelprofile.Variable, row.without)
			testRestarts(t, newShop(t, row.chain))
		})
	}
}

func testRestarts(t *testing.T, s shop) {
	s.do(t, "stop holder", "start holder", "stop daemon")
	if got := s.heldSockets(t); got != len(s.Pods)+1 { // one is the node's
		t.Errorf("the new holder has %d sockets, want %d", got, len(s.Pods)+1)
	}
	s.checkVerdicts(t, "only the holder runs")
	s.do(t, "stop holder", "start daemon", "start holder")
	wait.Until(t, "the holder has all sockets", func() (any, bool) {
		got := s.heldSockets(t)
		return got, got == len(s.Pods)+1
	})
	s.do(t, "kill daemon", "stop holder")
	s.checkVerdicts(t, "neither runs")
	s.do(t, "start holder", "start daemon")
	s.checkVerdicts(t, "both run again")
	if out, err := s.cli("alerts", "--kind", "tamper", "-o", "json"); err != nil || strings.Contains(out, "in shop/db: rules were missing") {
		t.Errorf("db never lost its rules, but: %v: %s", err, out)
	}
}

func TestMissingRulesAlert(t *testing.T) {
	t.Setenv(kernelprofile.Variable, "persist")
	started := time.Now().Truncate(time.Second)
	s := newShop(t, "")
	db, err := s.Pod("shop/db")
	must(t, err)
	wantAlert := func(pattern string, flushed time.Time) {
		t.Helper()
		var match []string
		wait.Until(t, "an alert matches "+pattern, func() (any, bool) {
			out, _ := s.cli("alerts", "--kind", "tamper", "-o", "json")
			match = regexp.MustCompile(`in shop/db: ` + pattern + `[^"]* since (\S+Z)`).FindStringSubmatch(out)
			return out, match != nil
		})
		if since, err := time.Parse(time.RFC3339, match[1]); err != nil || since.Before(started) || since.After(flushed) {
			t.Errorf("%q: want a time between %v and %v", match[0], started, flushed)
		}
	}
	s.do(t, "kill daemon", "stop holder")
	nft(t, db.Path(), "flush ruleset")
	flushed := time.Now()
	s.do(t, "start daemon")
	wantAlert(`rules were missing \(table inet bulkhead\)`, flushed)
	s.checkVerdicts(t, "after the restart")

	// Reloading the host's firewall deletes the guards, which have no owner on this kernel.
	nft(t, s.node.Path(), "flush ruleset netdev")
	wantAlert(`[^"]*table netdev`, time.Now())
	wait.Until(t, "the guards are restored", func() (any, bool) {
		got := nft(t, s.node.Path(), "list tables netdev")
		return got, strings.Count(got, "bulkhead-") == len(s.Pods)
	})
}
