//go:build clickhouse

package audit

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/test/cluster"
)

// withStore starts nodes that export to a server beside n1, and read from it as a user that cannot write.
func withStore(t *testing.T, count int, manifests string) *clickHouse {
	dir := t.TempDir()
	sink, store := filepath.Join(dir, "sink"), filepath.Join(dir, "store")
	n := newNodesWith(t, count, lab.Options{Manifests: manifests, Config: map[string]any{
		"history": map[string]any{"interval": "1s", "store": "file://" + store},
		"sinks":   []any{map[string]any{"webhook": "file://" + sink, "flows": true}},
	}})
	c := &clickHouse{nodes: n, dir: t.TempDir()}
	c.start()
	t.Cleanup(c.kill)
	c.createTables()

	host := n.Node("n1").Addrs[0].String() + ":8123"
	must(t, os.WriteFile(store, []byte("http://reader:correcthorse@"+host), 0o600))
	must(t, os.WriteFile(sink, []byte("http://"+host+insertPath(t)), 0o600))
	return c
}

// report returns the exposure of a service, as n1 prints it.
func (n *nodes) report(service string, since time.Time) (x past.Exposure, err error) {
	out, err := n.run("exposure", service, "--since", since.Format(time.RFC3339Nano), "-o", "json")
	if json.NewDecoder(strings.NewReader(out)).Decode(&x) != nil || len(x.Services) != 1 {
		return x, fmt.Errorf("exposure: %v\n%s", err, out)
	}
	return x, nil
}

// calls reads all pages of a query from n1.
func (n *nodes) calls(q api.RecordQuery) (rows []api.Flow, gaps []api.Gap) {
	ctx := api.WithScope(n.t.Context(), api.Scope{Node: api.AllNodes, Report: func(api.Coverage) {}})
	q.Kind = api.RecordCalls
	for more := true; more; more = !q.Page.IsZero() {
		page, err := n.API("n1").Records(ctx, q)
		must(n.t, err)
		rows, gaps, q.Page = append(rows, page.Calls...), append(gaps, page.Gaps...), page.Next
	}
	return rows, gaps
}

// TestClickHouseOutlivesNodes replaces every node under traffic. On each, a job has called the local replica of b, so
// only that node has seen the call.
func TestClickHouseOutlivesNodes(t *testing.T) {
	manifests := cluster.Manifests(3)
	for i := 1; i <= 3; i++ {
		manifests += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: job%d, namespace: shop, labels: {app: job%[1]d}}, "+
			"spec: {nodeName: n%[1]d, containers: [{}]}, status: {podIPs: [{ip: 10.244.%[1]d.20}]}}\n", i)
	}
	c := withStore(t, 3, manifests)
	must(t, c.Apply(t.Context(), "n1", cluster.Only("b", "b", "a", "job1", "job2", "job3")))
	for _, i := range "123" {
		c.call("job"+string(i), "b"+string(i), true)
	}
	since := time.Now().Truncate(time.Millisecond)

	var traffic sync.WaitGroup
	done := make(chan struct{})
	stopTraffic := sync.OnceFunc(func() { close(done); traffic.Wait() })
	defer stopTraffic()
	for _, i := range "123" {
		server := c.Addr("shop/b"+string(i), true)
		traffic.Go(func() {
			for range 3000 {
				select {
				case <-done:
					return
				case <-time.After(200 * time.Millisecond):
					_ = c.Call("shop/a"+string(i), server, time.Second) // it fails while its node is replaced
				}
			}
		})
	}

	// The names of n1 and n2 return, and that of n3 does not.
	var killed, forgotten time.Time
	for _, i := range []string{"1", "2", "3"} {
		node := "n" + i
		c.call("job"+i, "b"+i, true)
		until(t, func() error {
			if rows, _ := c.calls(api.RecordQuery{Since: since, Service: "shop/job" + i, Direction: "ingress"}); len(rows) == 0 {
				return fmt.Errorf("the call of job%s is not counted yet", i)
			}
			return nil
		})
		if i == "2" {
			c.answers(fmt.Sprintf("SELECT count() > 0 FROM bulkhead WHERE kind = 'exported' AND node = 'n2' AND lastMilli > %d", time.Now().UnixMilli()), "1")
			killed = time.Now()
			must(t, c.KillDaemon(node))
		}
		for _, pod := range []string{"job", "a", "b", "c"} {
			must(t, c.Detach(t.Context(), "shop/"+pod+i))
		}
		if i == "2" {
			until(t, func() error {
				_, err := c.API("n1").ClusterForget(t.Context(), api.ClusterForget{Node: node})
				return err
			})
			forgotten = time.Now()
		} else {
			_, err := c.API(node).ClusterLeave(t.Context(), api.ClusterLeave{})
			must(t, err)
			c.stopGracefully(node)
		}
		must(t, c.Holding(t.Context(), node, false))
		must(t, os.RemoveAll(filepath.Join(c.Node(node).Dir, "state")))
		if i != "3" {
			c.rejoin(node, i)
		}
	}
	stopTraffic()

	until(t, func() error {
		x, err := c.report("shop/b", since)
		if err != nil {
			return err
		}
		var clients []string
		for _, caller := range x.Services[0].Callers {
			clients = append(clients, caller.Client)
		}
		slices.Sort(clients)
		onlyKilled := len(x.Gaps) == 1 && x.Gaps[0].Node == "n2" && killed.Sub(x.Gaps[0].Time) < time.Minute && x.Gaps[0].Last.Sub(forgotten) < time.Minute
		if !slices.Equal(slices.Compact(clients), []string{"shop/a", "shop/job1", "shop/job2", "shop/job3"}) || !onlyKilled || len(x.Missing) > 0 {
			return fmt.Errorf("the clients are %v, the gaps %+v, and missing are %v", clients, x.Gaps, x.Missing)
		}
		return nil
	})
	c.prints("n2", "exposure", "shop/b", "--since", since.Format(time.RFC3339))
	c.prints(`shop/job1`, "flows", "--service", "shop/job1", "--port", strconv.Itoa(cluster.Port), "--since", since.Format(time.RFC3339))

	// Each row comes once, although the store also has those of the running nodes, and even in small pages.
	end := time.Now()
	c.answers(fmt.Sprintf("SELECT uniq(node) FROM bulkhead WHERE kind = 'exported' AND lastMilli > %d", end.UnixMilli()), "2")
	for _, newest := range []bool{false, true} {
		rows, _ := c.calls(api.RecordQuery{Since: since, Until: forgotten, Limit: 7, Newest: newest})
		c.answers(fmt.Sprintf("SELECT concat('=', toString(count()), '=') FROM bulkhead FINAL WHERE kind = 'calls' AND lastMilli >= %d AND firstMilli <= %d",
			since.UnixMilli(), forgotten.UnixMilli()), fmt.Sprintf("=%d=", len(rows)))
	}

	// Without the server, the removed nodes are gaps.
	c.kill()
	x, err := c.report("shop/b", since)
	must(t, err)
	for _, node := range []string{"n1", "n2", "n3"} {
		if !slices.ContainsFunc(x.Gaps, func(g api.Gap) bool { return g.Node == node && g.Reason == api.GapRemoved }) {
			t.Errorf("no gap for %s: %+v", node, x.Gaps)
		}
	}
	if x.Services[0].Time(past.Enforced) == 0 {
		t.Errorf("the protection was not handed over: %+v", x.Services[0].Periods)
	}
	c.prints("history.store", "status")
}

// rejoin starts a node with an empty disk, and then its pods.
func (c *clickHouse) rejoin(node, number string) {
	must(c.t, c.Holding(c.t.Context(), node, true))
	must(c.t, c.StartDaemon(c.t.Context(), node))
	until(c.t, func() error {
		policies, err := c.Policies(c.t.Context(), node)
		if err == nil && len(policies) == 0 {
			err = fmt.Errorf("%s has no policy yet", node)
		}
		return err
	})
	for _, service := range cluster.Services {
		must(c.t, c.Attach(c.t.Context(), "shop/"+service+number))
	}
	c.call("a"+number, "b"+number, true)
}

// manyRows inserts 10 million calls between 50 services, a million for each of the days before a time. 3,000 nodes have
// reported them.
const manyRows = `INSERT INTO bulkhead_input SELECT concat(
 '{"id":"', toString(number), '","kind":"calls","time":"', replaceOne(toString(toDateTime(%d - intDiv(number * 864, 10000)) AS t), ' ', 'T'),
 'Z","direction":"ingress","workload":"shop/s', toString(number %% 50) AS s, '-0","node":"gone', toString(intDiv(number, 3334)),
 '","client":"shop/s', toString(intDiv(number, 50) %% 10), '","clientIP":"192.0.2.1","server":"shop/s', s,
 '","serverIP":"192.0.2.2","protocol":"TCP","port":5432,"verdict":"allow","rule":"shop/all ingress[0]","count":1,"event":"birth",',
 '"mode":"enforce","policies":"shop/all","last":"', replaceOne(toString(t), ' ', 'T'), 'Z"}') FROM numbers(10000000)`

// sparseRows inserts a call for every fifth day before a time. Each lasts for three days.
const sparseRows = `INSERT INTO bulkhead_input SELECT concat(
 '{"id":"rare', toString(number), '","kind":"calls","time":"', replaceOne(toString(toDateTime(%d - (number + 1) * 432000) AS t), ' ', 'T'),
 'Z","direction":"ingress","node":"gone0","client":"shop/s0","server":"shop/rare","protocol":"TCP","port":5432,"verdict":"allow",',
 '"count":1,"last":"', replaceOne(toString(t + 259200), ' ', 'T'), 'Z"}') FROM numbers(10)`

// TestClickHouseAtScale reads one service from ten million rows, which are older than the node's own history.
func TestClickHouseAtScale(t *testing.T) {
	c := withStore(t, 1, "")
	end := time.Now().Add(-time.Hour).Truncate(time.Second)
	c.answers(fmt.Sprintf(manyRows, end.Unix()), "")
	c.answers(fmt.Sprintf(`INSERT INTO bulkhead_input VALUES ('{"id":"p","kind":"protection","time":"%s","last":"%s","node":"gone0","service":"shop/s42"}')`,
		end.AddDate(0, 0, -10).UTC().Format(time.RFC3339), end.UTC().Format(time.RFC3339)), "")

	c.answers("SELECT count() = 0 FROM system.merges", "1") // they would take the CPU from the measured queries

	peak := func() int {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.DaemonPID("n1")))
		must(t, err)
		kib, _ := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
		return kib >> 10
	}
	// cpu returns the time that the server, the daemon and the test have used. It tells a busy machine from a slow query.
	cpu := func() (used [3]time.Duration) {
		for i, pid := range []int{c.server.Process.Pid, c.DaemonPID("n1"), os.Getpid()} {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			must(t, err)
			for _, field := range strings.Fields(string(stat))[13:15] { // utime and stime, in hundredths of a second
				ticks, _ := strconv.Atoi(field)
				used[i] += time.Duration(ticks) * 10 * time.Millisecond
			}
		}
		return used
	}
	var peaks []int
	for _, period := range []struct{ days, ago int }{{1, 0}, {1, 9}, {10, 0}} {
		days, end := period.days, end.AddDate(0, 0, -period.ago)
		since, want := end.AddDate(0, 0, -days).Add(time.Second), 20_000*days
		before, began := cpu(), time.Now()
		rows, _ := c.calls(api.RecordQuery{Since: since, Until: end, Service: "shop/s42"})
		listed := time.Now()
		x, err := past.ExposureOf(t.Context(), c.API("n1").Records, past.Selection{Since: since, Until: end, Service: "shop/s42",
			Includes: func(s string) bool { return s == "shop/s42" }})
		if err != nil || len(x.Services) == 0 {
			status, _ := c.run("status")
			t.Fatalf("%d days: no report: %v\n%s", days, err, status)
		}
		summed := 0
		for _, caller := range x.Services[0].Callers {
			summed += int(caller.Count)
		}

		peaks = append(peaks, peak())
		t.Logf("%d days: %d rows in %v, the report in %v; the daemon's peak is %d MiB", days, len(rows), listed.Sub(began), time.Since(listed), peak())
		after := cpu()
		t.Logf("CPU time for both: %v in the server, %v in the daemon, %v in the client", after[0]-before[0], after[1]-before[1], after[2]-before[2])
		if len(rows) != want || summed != want {
			t.Errorf("%d days: %d rows and %d summed calls, want %d", days, len(rows), summed, want)
		}
		if days == 1 && max(listed.Sub(began), time.Since(listed)) > 5*time.Second {
			t.Error("one day takes longer than five seconds")
		}
	}
	if peaks[2] > peaks[0]*3/2 {
		t.Errorf("the peak grows from %d to %d MiB", peaks[0], peaks[2])
	}

	// The pages of a sparse service need wider windows, in both directions.
	c.answers(fmt.Sprintf(sparseRows, end.Unix()), "")
	for _, newest := range []bool{false, true} {
		rows, _ := c.calls(api.RecordQuery{Since: end.AddDate(0, 0, -60), Service: "shop/rare", Limit: 3, Newest: newest})
		if len(rows) != 10 {
			t.Errorf("newest first: %v; %d rows of the sparse service, want 10", newest, len(rows))
		}
	}
}

// TestClickHouseMigration starts from the tables of earlier releases, and inserts a row at every step.
func TestClickHouseMigration(t *testing.T) {
	t.Run("view", func(t *testing.T) {
		migrateFrom(t, func(c *clickHouse) {
			c.answers("CREATE TABLE bulkhead_input (line String) ENGINE = Null", "")
			c.answers("CREATE MATERIALIZED VIEW bulkhead ENGINE = ReplacingMergeTree ORDER BY id "+
				"AS SELECT line, visitParamExtractString(line, 'id') AS id FROM bulkhead_input", "")
		})
	})
	t.Run("table", func(t *testing.T) { migrateFrom(t, (*clickHouse).createTables) })
}

func migrateFrom(t *testing.T, createOldTables func(*clickHouse)) {
	c := &clickHouse{nodes: newNodes(t, 1, map[string]any{}), dir: t.TempDir()}
	c.start()
	defer c.kill()
	createOldTables(c)
	rows := 0
	insert := func() {
		rows++
		c.answers(fmt.Sprintf(`INSERT INTO bulkhead_input VALUES ('{"id":"%d","kind":"changes","time":"%s"}')`,
			rows, time.Now().UTC().Format("2006-01-02T15:04:05.000Z")), "")
	}

	insert()
	for _, sql := range statements(t, "migrate.sql") {
		if strings.Contains(sql, "Now run tables.sql") {
			c.createTables()
			insert()
		}
		c.answers(sql, "")
		insert()
	}
	c.answers("SELECT count(), countIf(last = time AND firstMilli = lastMilli) FROM bulkhead FINAL", fmt.Sprintf("%d\t%[1]d", rows))
}
