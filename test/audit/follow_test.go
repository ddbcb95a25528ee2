package audit

import (
	"bufio"
	"encoding/json"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestFollowAcrossRestart calls each port once: before a restart, without the daemon, and afterwards. The stream must have
// each call once, although the next daemon finds all of them in the kernel's sets.
func TestFollowAcrossRestart(t *testing.T) {
	n := newNodes(t, 1, map[string]any{})
	must(t, n.Holding(t.Context(), "n1", true))
	n.stopGracefully("n1")
	must(t, n.StartDaemon(t.Context(), "n1"))
	call := func(port uint16) {
		_ = n.Call("shop/a1", netip.AddrPortFrom(n.Addr("shop/c1", true).Addr(), port), time.Second) // nothing listens
	}
	call(7001)

	cmd := exec.CommandContext(t.Context(), filepath.Join(n.Bin, "bulkhead"), "--socket", n.Node("n1").Socket(),
		"flows", "--follow", "--limit", "100", "-o", "json")
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	must(t, out.(*os.File).SetReadDeadline(time.Now().Add(2*time.Minute)))

	rows, lines := map[uint16]int{}, bufio.NewScanner(out)
	await := func(port uint16) {
		t.Helper()
		for rows[port] == 0 {
			var f api.Flow
			if !lines.Scan() || json.Unmarshal(lines.Bytes(), &f) != nil {
				t.Fatalf("the stream has ended before port %d, after %v: %v", port, rows, lines.Err())
			}
			if f.Direction == "egress" {
				rows[f.Port]++
			}
		}
	}
	await(7001)
	call(7002)
	await(7002)

	n.stopGracefully("n1")
	call(7003)
	must(t, n.StartDaemon(t.Context(), "n1"))
	call(7004)
	await(7003)
	await(7004)
	call(7005)
	await(7005)
	for port := uint16(7001); port <= 7005; port++ {
		if rows[port] != 1 {
			t.Errorf("port %d has %d rows, want 1", port, rows[port])
		}
	}
}
