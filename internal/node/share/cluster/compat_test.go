package cluster

import (
	"encoding/hex"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
)

// TestDataOfOlderNode: what a node of a version before says of its workloads and edges is under the names of
// this one.
func TestDataOfOlderNode(t *testing.T) {
	d := testMember(t, "n1")
	api := identity.Workload{ID: "api", Namespace: "shop", Name: "shop-api-7d9f8c6b5-x2k9p", Source: identity.SourceCNI, Local: true,
		Labels: identity.Labels{"app.kubernetes.io/name": "shop", "app.kubernetes.io/component": "api", "pod-template-hash": "7d9f8c6b5"}}
	d.index.Upsert(api)
	raw, err := hex.DecodeString("a6016473686f70026973686f702d64622d30036473686f7004a3766170702e6b756265726e657465732e696f2f6e616d656473686f70781b" +
		"6170702e6b756265726e657465732e696f2f636f6d706f6e656e746264627822737461746566756c7365742e6b756265726e657465732e696f2f706f642d6e616d65" +
		"6973686f702d64622d300681440af402020781836006191538")
	if err != nil {
		t.Fatal(err)
	}
	db, err := decodeEndpoint("n2", "db", raw)
	if err != nil {
		t.Fatal(err)
	}
	d.index.Upsert(d.named(db))
	if got := d.index.View().Workload("n2/db").Service.String(); got != "shop/shop-db" {
		t.Errorf("the workload is of %s, want shop/shop-db", got)
	}
	e, err := flow.DecodeEdge([]byte(`{"v":1,"client":{"kind":"workload","ns":"shop","name":"shop"},"server":{"kind":"workload","ns":"shop","name":"shop"},` +
		`"protocol":"TCP","port":5432,"first":"2026-12-18T02:40:00Z","last":"2026-12-18T02:40:00Z","atClient":{},"atServer":{"allowed":1,"heard":1797561600000000000},` +
		`"clients":{"items":[{"what":{"namespace":"shop","name":"shop-api-7d9f8c6b5-x2k9p"},"at":"2026-12-18T02:40:00Z"}]},` +
		`"servers":{"items":[{"what":{"namespace":"shop","name":"shop-db-0"},"at":"2026-12-18T02:40:00Z"}]},"vips":{}}`))
	if err != nil {
		t.Fatal(err)
	}
	d.observer.Connect(observe.Hooks{Cluster: fixedEdges{edges: []flow.Edge{e}}})
	got := d.observer.AllEdges().Edges()
	if len(got) != 1 || got[0].Key.String() != "shop/shop-api → shop/shop-db TCP/5432" || got[0].Labelled {
		t.Errorf("the edge became %v", got)
	}
	// The service that this version sends is used unchanged.
	db.Service = identity.Service{Namespace: "shop", Name: "of-an-owner"}
	if raw, err = encodeEndpoint(&db); err != nil {
		t.Fatal(err)
	}
	if again, err := decodeEndpoint("n2", "db", raw); err != nil || d.named(again).Service != db.Service {
		t.Errorf("%s became %s, %v", db.Service, again.Service, err)
	}
}

// fixedEdges stands for other nodes that have shared the given edges.
type fixedEdges struct {
	observe.EdgeExchange
	edges []flow.Edge
}

func (f fixedEdges) RemoteEdges() []flow.Edge { return f.edges }
