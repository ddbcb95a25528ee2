package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
)

func TestEveryNodeIsReplaced(t *testing.T) {
	c := newCluster(t, "", "a", "b")
	endDB, endWeb := c.run("a", "db", false), c.run("b", "web", false)

	c.at(10).start("c", t.TempDir())
	c.at(10).run("c", "db", false)
	endDB()
	c.leave("a")

	dir := t.TempDir()
	c.at(20).start("a", dir) // the name returns
	c.at(20).run("a", "web", false)
	endWeb()
	c.leave("b")

	c.at(30)
	for _, from := range []string{"a", "c"} {
		c.reports(from, "shop/db", "0-30 enforced", "0-10 a removed")
		c.reports(from, "shop/web", "0-30 enforced", "0-20 b removed")
	}

	// The summaries outlast a restart of the last node.
	c.leave("c")
	last := c.alive["a"]
	last.History.Stop()
	c.leave("a")
	c.must(last.Store.Close())
	c.start("a", dir)
	c.reports("a", "shop/db", "0-30 enforced", "0-10 a removed", "10-30 c removed", "30-30 a down")
}

func TestKilledNode(t *testing.T) {
	names := []string{"a", "b", "c", "d", "e", "f"}
	c := newCluster(t, "", names...)
	c.run("a", "db", false)
	c.run("b", "db", false)
	c.run("b", "web", false)
	c.at(10)
	delete(c.alive, "a")
	c.down = []string{"a"}
	c.at(15).reports("b", "shop/db", "0-15 unknown", "no answer from a")

	c.down = nil
	c.at(20)
	for _, from := range names[1:] { // not all of them are its replicas
		c.reports(from, "shop/db", "0-10 enforced", "10-15 unknown", "15-20 enforced", "0-15 a removed")
		c.reports(from, "shop/web", "0-20 enforced")
	}
}

func TestNodeEndsWithItsReplicas(t *testing.T) {
	c := newCluster(t, "", "a", "b", "c", "d", "e", "f")
	c.run("a", "db", false)
	c.at(10)
	all, lacking := c.alive, 0
	for name, n := range all {
		if name == "a" {
			continue
		}
		c.alive = map[string]*node.Node{name: n}
		x := c.exposure(name, "shop/db")
		if !slices.ContainsFunc(x.Gaps, func(g api.Gap) bool { return g.Node == "a" && g.Last.Equal(c.now) }) {
			t.Errorf("%s names no gap of a: %v", name, x.Gaps)
		}
		if slices.ContainsFunc(x.Gaps, func(g api.Gap) bool { return g.Node == "a" && g.Service == "" }) {
			lacking++
		}
	}
	if lacking != 2 {
		t.Errorf("%d of five nodes lack the summary, want two", lacking)
	}
}

func TestNodeWithoutDaemon(t *testing.T) {
	c := newCluster(t, "", "a")
	c.run("a", "db", false)
	c.list("a", "b")
	c.down = []string{"b"}
	c.at(5).at(8)
	c.down = nil
	c.at(10).reports("a", "shop/db", "0-8 unknown", "8-10 enforced", "0-8 b removed")
}

func TestReplacementJoinsBeforeTheRemoval(t *testing.T) {
	c := newCluster(t, "", "a", "b")
	c.run("a", "db", false)
	c.run("b", "db", false)
	c.at(1000)
	delete(c.alive, "b")
	c.down = []string{"b"}
	c.at(1001).start("c", t.TempDir())
	c.list("c", "b")
	c.at(1002).at(1005)

	c.down = nil
	c.alive["c"].Index.Withdraw("far", identity.SourceKube)
	c.at(1010).at(1020).at(1030).at(1040).at(1050)
	for _, from := range []string{"a", "c"} {
		c.reports(from, "shop/db", "0-1000 enforced", "1000-1005 unknown", "1005-1050 enforced", "0-1005 b removed")
	}
}

func TestNodeLeavesBeforeItsFirstRound(t *testing.T) {
	c := newCluster(t, "", "a")
	c.run("a", "db", false)
	c.at(10).start("b", t.TempDir())
	c.alive["b"].Hub.Connect(besideHungNode{transport{c, "b"}, new(atomic.Bool)})
	end := c.run("b", "db", false)
	c.now = minute(11)
	end()
	c.leave("b")
	c.at(20).reports("a", "shop/db", "0-20 enforced", "10-11 b removed")
}

// A node hands its summary and those of removed nodes to a new one while a call to a third node still hangs.
func TestHungNodeDelaysNoOther(t *testing.T) {
	c := newCluster(t, "", "a", "b")
	c.run("a", "web", false)
	endDB := c.run("b", "db", false)
	c.at(10)
	endDB()
	c.leave("b")
	c.start("c", t.TempDir())

	a, next, gaveUp := c.alive["a"].RemovedNodes, c.alive["c"].RemovedNodes, new(atomic.Bool)
	c.alive["a"].Hub.Connect(besideHungNode{transport{c, "a"}, gaveUp})
	next.Round(t.Context(), time.Minute)
	ctx, cancel := context.WithCancel(t.Context())
	for !next.HasSummaryOf("a") && !gaveUp.Load() {
		a.Round(ctx, 10*time.Millisecond)
	}
	if gaveUp.Load() {
		t.Error("the node has waited for the one that hangs")
	}
	cancel()
	a.AwaitExchanges()

	delete(c.alive, "a")
	c.at(10).reports("c", "shop/db", "0-10 enforced", "0-10 b removed")
	c.reports("c", "shop/web", "0-10 enforced", "0-10 a removed")
}

func TestLateSummaryIsRepeatedOnlyIfItFails(t *testing.T) {
	for outcome, want := range map[error]int32{nil: 1, errors.New("no answer"): 2} {
		c := newCluster(t, "", "a", "b")
		a, slow := c.alive["a"].RemovedNodes, slowTransport{transport{c, "a"}, new(atomic.Int32), make(chan error, 1)}
		c.alive["a"].Hub.Connect(slow)
		c.now = minute(1)

		a.Round(t.Context(), time.Millisecond)
		slow.outcome <- outcome
		close(slow.outcome)
		a.AwaitExchanges()
		a.Round(t.Context(), time.Minute)
		a.Round(t.Context(), time.Minute)
		if got := slow.sent.Load(); got != want {
			t.Errorf("after the outcome %v: got %d summaries, want %d", outcome, got, want)
		}
	}
}

func TestAdoptedPodOfNewNode(t *testing.T) {
	c := newCluster(t, "", "a")
	c.run("a", "db", false)
	c.at(10).start("b", t.TempDir())
	c.run("b", "db", true)
	c.at(20).reports("a", "shop/db", "0-9 enforced", "9-10 unknown", "10-20 enforced", "9-10 b unrecorded")
	c.leave("b")
	c.reports("a", "shop/db", "0-9 enforced", "9-10 unknown", "10-20 enforced", "9-20 b removed")
}

func TestMonthOfReplacements(t *testing.T) {
	const nodes, each = 3000, 14
	dir := t.TempDir()
	c := newCluster(t, "")
	c.must(os.MkdirAll(filepath.Join(dir, "history", "nodes"), 0o700))
	for i := range nodes {
		first, last := minute(i*each), minute(i*each+each)
		type object = map[string]any
		text, err := json.Marshal(object{"node": fmt.Sprint("n", i), "born": first, "first": first, "seen": last, "summary": object{
			"until":  last,
			"states": []object{{"status": "enforced", "ingress": true}},
			"runs":   []object{{"s": "shop/db", "f": first.UnixMilli(), "l": last.UnixMilli()}, {"s": "shop/web", "f": first.UnixMilli(), "l": last.UnixMilli()}},
		}})
		c.must(err)
		c.must(os.WriteFile(filepath.Join(dir, "history", "nodes", fmt.Sprint(i)), text, 0o600))
	}
	c.now = minute(nodes * each)
	c.start("a", dir)
	c.reports("a", "shop/db", "0-42000 enforced", "0-42000 n2999 removed")
	if g := c.exposure("a", "shop/db").Gaps[0]; g.OtherNodes != nodes-1 {
		t.Errorf("the gap stands for %d other nodes, want all", g.OtherNodes)
	}

	// The time before the first node is still named.
	ctx := api.WithScope(t.Context(), api.Scope{Node: api.AllNodes, Report: func(api.Coverage) {}})
	page, err := c.alive["a"].Query.Records(ctx, api.RecordQuery{Kind: api.RecordCalls, Since: noon.Add(-time.Hour), Service: "shop/other"})
	if err != nil || len(page.Gaps) != 1 || page.Gaps[0].Reason != api.GapUnrecorded || !page.Gaps[0].Last.Equal(noon) {
		t.Errorf("got %+v, %v; want a gap until noon", page.Gaps, err)
	}
}

func TestLastServices(t *testing.T) {
	c := newCluster(t, "", "a", "b")
	endJob := c.run("a", "job", false)
	c.run("a", "db", false)
	c.run("b", "web", false)
	c.at(1)
	endJob()
	c.at(10)
	delete(c.alive, "a")
	c.down = []string{"a"}

	// A pod comes and goes while its node is silent.
	index := c.alive["b"].Index
	index.Upsert(identity.Workload{ID: "late", Namespace: "shop", Name: "late", Node: "a", Source: identity.SourceGossip,
		Service: identity.Service{Namespace: "shop", Name: "late"}})
	c.at(11)
	index.Withdraw("late", identity.SourceGossip)

	// Another one does so between two rounds.
	index.Upsert(identity.Workload{ID: "brief", Namespace: "shop", Name: "brief", Node: "a", Source: identity.SourceGossip,
		Service: identity.Service{Namespace: "shop", Name: "brief"}, Addrs: []netip.Addr{netip.MustParseAddr("203.0.113.9")}})
	index.Withdraw("brief", identity.SourceGossip)
	c.at(12).start("c", t.TempDir())

	c.at(15)
	for name, n := range c.alive {
		if _, _, complete := n.RemovedNodes.LastServices("a"); complete {
			t.Errorf("on %s: complete, although a daemon without a cluster exchanges no summaries", name)
		}
		n.Query.Config.Cluster = &config.Cluster{}
		services, until, complete := n.RemovedNodes.LastServices("a")
		if got := fmt.Sprint(services); got != "[shop/brief shop/db shop/late]" || !until.Equal(minute(10)) || !complete {
			t.Errorf("on %s: got %s as of %v, complete: %t; want brief, db and late as of minute 10", name, got, until, complete)
		}
	}
}
