//go:build clickhouse

package audit

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/test/cluster"
)

// TestClickHouse kills the server and the daemon under traffic. The table must end up with the rows of the node's files.
func TestClickHouse(t *testing.T) {
	url := "http://" + clickHouseAddress + insertPath(t)
	n := newNodes(t, 1, map[string]any{
		"history": map[string]any{"interval": "1s"},
		"sinks":   []any{map[string]any{"webhook": url, "flows": true}},
	})
	c := &clickHouse{nodes: n, dir: t.TempDir()}
	must(t, n.FreezeDaemon("n1")) // a row that arrives before the view exists would be discarded
	c.start()
	defer c.kill()
	c.createTables()
	must(t, n.ThawDaemon("n1"))

	stopTraffic := n.callManyPorts()
	defer stopTraffic()
	c.answers("SELECT count() > 100 FROM bulkhead", "1")
	c.kill()
	n.call("c1", "b1", false)
	must(t, n.Apply(t.Context(), "n1", cluster.Only("b", "b", "a", "c")))
	n.call("c1", "b1", true)
	n.prints("cannot be exported", "status")
	must(t, n.KillDaemon("n1"))
	must(t, n.StartDaemon(t.Context(), "n1"))
	c.start()
	c.answers("SELECT reason FROM bulkhead WHERE kind = 'gaps'", "down")
	stopTraffic()
	n.stopGracefully("n1")
	history := filepath.Join(n.Node("n1").Dir, "state", "history")
	c.hasRowsOf(history)

	// Without its position, the daemon sends every row again.
	positions, _ := filepath.Glob(history + "/export-*")
	must(t, os.Remove(positions[0]))
	must(t, n.StartDaemon(t.Context(), "n1"))
	c.answers("SELECT count() FROM bulkhead FINAL WHERE reason = 'down'", "2")
	until(t, func() error { return caughtUp(history) })
	n.stopGracefully("n1")
	c.hasRowsOf(history)

	for i, want := range []string{"shop/c\tshop/c1\tTCP\t8080\tdeny", "no policy selects it", "NetworkPolicy"} {
		c.answers(strings.ReplaceAll(statements(t, "queries.sql")[i], "shop/db", "shop/b"), want)
	}
	want := c.answers("SELECT count(), sum(connections), toUInt32(min(time)) FROM bulkhead FINAL WHERE kind = 'calls' FORMAT CSV", "")
	sql := "SELECT count(*), sum(count), floor(epoch(min(time::TIMESTAMP)))::BIGINT FROM read_json('" + history + "/v1/calls*/*.jsonl.gz', union_by_name = true)"
	if got, err := exec.Command("duckdb", "-csv", "-noheader", "-c", sql).CombinedOutput(); err != nil || strings.TrimSpace(string(got)) != strings.TrimSpace(want) {
		t.Errorf("DuckDB finds %s (%v), and ClickHouse %s", got, err, want)
	}
}

// caughtUp fails until the stored position has reached the newest file of calls.
func caughtUp(history string) error {
	positions, _ := filepath.Glob(history + "/export-*.json")
	files, _ := filepath.Glob(history + "/v1/calls/*.gz")
	text, err := os.ReadFile(positions[0])
	if !strings.Contains(string(text), filepath.Base(files[len(files)-1])) {
		return fmt.Errorf("the export is at %s: %v", text, err)
	}
	return nil
}

// hasRowsOf compares the table with the files of a history, line by line.
func (c *clickHouse) hasRowsOf(history string) {
	c.t.Helper()
	files, _ := filepath.Glob(history + "/v1/*/*.jsonl.gz")
	local, err := exec.Command("zcat", files...).Output()
	must(c.t, err)
	exported := c.answers("SELECT line FROM bulkhead FINAL FORMAT TSVRaw", "")
	exported = regexp.MustCompile(`(?m)^\{"id":"[^"]+","kind":"\w+",`).ReplaceAllString(exported, "{")
	if diff := cmp.Diff(slices.Sorted(strings.Lines(string(local))), slices.Sorted(strings.Lines(exported))); diff != "" {
		c.t.Fatalf("-files +table:\n%s", diff)
	}
	c.t.Logf("the table has all %d rows, each once", strings.Count(exported, "\n"))
}

// callManyPorts sends a datagram from a1 to one port of b1 after another, until stop is called.
func (n *nodes) callManyPorts() (stop func()) {
	var conn *net.UDPConn
	must(n.t, n.Inside("shop/a1", func() (err error) {
		conn, err = net.ListenUDP("udp4", nil)
		return err
	}))
	server := n.Addr("shop/b1", true).Addr()
	var running sync.WaitGroup
	running.Go(func() {
		for port := range uint16(10_000) {
			if _, err := conn.WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(server, 10_000+port)); err != nil {
				return
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	return func() {
		conn.Close()
		running.Wait()
	}
}
