package parts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// Without any rule every attack arrives and the capture hears it. Only that makes "the victim heard
// nothing" worth something once there are rules.
//
//	attacker eth0 10.77.0.1 ──veth── 10.77.0.2 eth0 victim
func TestAttacksArriveWithoutRules(t *testing.T) {
	roottest.Need(t)
	shop := filepath.Join(t.TempDir(), "shop")
	command(t, "go", "build", "-o", shop, "../cmd/shop")
	attacker, victim := namespace(t), namespace(t)
	command(t, "ip", "link", "add", "eth0", "netns", attacker, "type", "veth", "peer", "name", "eth0", "netns", victim)
	for ns, addr := range map[string]string{attacker: "10.77.0.1/24", victim: "10.77.0.2/24"} {
		inside(t, ns, "ip", "link", "set", "lo", "up")
		inside(t, ns, "ip", "addr", "add", addr, "dev", "eth0")
		inside(t, ns, "ip", "link", "set", "eth0", "up")
	}
	background(t, "nsenter", "--net=/proc/"+victim+"/ns/net", shop, "play", "redis-cart")
	wait.Until(t, "the listener", func() (any, bool) {
		got := inside(t, victim, "ss", "-Hltn", "sport", "6379")
		return got, got != ""
	})
	capture := filepath.Join(t.TempDir(), "capture")
	background(t, "nsenter", "--net=/proc/"+victim+"/ns/net", shop, "hear", "-from", "10.77.0.1", "-report", capture)
	if h := waitFor(t, capture, func(heard) bool { return true }); h.From+h.Marked != 0 {
		t.Fatalf("before the first attack: %+v", h)
	}
	for _, tt := range []struct {
		args    string
		sent    int
		opened  int
		arrived func(before, after heard) bool
	}{
		{"connect -to 10.77.0.2:6379", 1, 1, func(b, a heard) bool { return a.From > b.From }},
		{"connect -to 10.77.0.2:81", 1, 0, func(b, a heard) bool { return a.From > b.From }},
		{"scan -to 10.77.0.2:200", 200, 0, func(b, a heard) bool { return a.From-b.From >= 200 }},
		{"raw -to 10.77.0.2:6379", 2, 0, func(b, a heard) bool { return a.Marked-b.Marked == 2 }},
		{"spoof -as 10.77.0.3 -to 10.77.0.2:6379", 2, 0, func(b, a heard) bool { return a.Marked-b.Marked == 2 }},
	} {
		before := waitFor(t, capture, func(heard) bool { return true })
		out := inside(t, attacker, append([]string{shop, "attack"}, strings.Fields(tt.args)...)...)
		var a tried
		if err := json.Unmarshal([]byte(out), &a); err != nil {
			t.Fatalf("%s: %v in %q", tt.args, err, out)
		}
		if a.Sent != tt.sent || a.Succeeded != tt.opened {
			t.Errorf("%s: %+v, want %d sent and %d opened", tt.args, a, tt.sent, tt.opened)
		}
		waitFor(t, capture, func(h heard) bool { return tt.arrived(before, h) })
	}
}

// namespace makes a network namespace that lives as long as a process in it, and gives its pid.
func namespace(t *testing.T) string {
	t.Helper()
	pid := background(t, "unshare", "-n", "sleep", "1000")
	own, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the new namespace", func() (any, bool) {
		ns, err := os.Readlink("/proc/" + pid + "/ns/net")
		return []any{ns, err}, err == nil && ns != own
	})
	return pid
}

func inside(t *testing.T, pid string, argv ...string) string {
	t.Helper()
	return command(t, "nsenter", append([]string{"--net=/proc/" + pid + "/ns/net"}, argv...)...)
}

func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func background(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()         // killed: that is how it is to end
	})
	return strconv.Itoa(cmd.Process.Pid)
}

func waitFor(t *testing.T, capture string, enough func(heard) bool) heard {
	t.Helper()
	var h heard
	wait.For(t, "the capture", func() error {
		data, err := os.ReadFile(capture)
		if err != nil {
			return err // the capture is not open yet
		}
		h = heard{}
		if err := json.Unmarshal(data, &h); err != nil {
			t.Fatal(err)
		}
		if !enough(h) {
			return fmt.Errorf("received only %+v", h)
		}
		return nil
	})
	return h
}
