package daemon

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// breaks previews closing shop/cart, and returns the clients that would break.
func (p *process) breaks() (clients, incomplete []string) {
	p.n.t.Helper()
	preview, err := p.client.Preview(ctx, api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Mode: "enforce"})
	p.n.must(err)
	for _, row := range preview.Breaks {
		clients = append(clients, row.Client)
	}
	return clients, preview.Incomplete
}

// importJobs imports so many edges of old CI jobs, in namespace ci.
func (p *process) importJobs(n int) {
	p.n.t.Helper()
	end := func(name string) flow.End {
		return flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "ci", Name: name}}
	}
	edges, then := make([]flow.Edge, n), time.Now().AddDate(0, -6, 0)
	for i := range edges {
		edges[i] = flow.Edge{Key: flow.Key{Client: end(fmt.Sprint("job", i)), Server: end("db"), Protocol: identity.TCP, Port: 5432},
			First: then, Last: then, AtClient: flow.Tally{Allowed: 1}}
	}
	var file strings.Builder
	p.n.must(flow.Export(&file, flow.ExportHeader{}, edges))
	_, err := p.client.ImportEdges(ctx, api.ImportRequest{Name: "jobs", Data: file.String()})
	p.n.must(err)
}

// TestClusterPreview: every node names a connection that only a socket shows, on a node with more edges than it
// publishes. None counts a probe. With a node down, the preview is incomplete.
func TestClusterPreview(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	cart, web := l.nodes[1].routed("cart-1"), l.nodes[1].routed("web-1")
	cart.serve(8080)
	conn, err := web.dial(cart.v4, 8080)
	a.n.must(err)
	defer conn.Close()
	complete := func(d *process) (clients []string) {
		eventually(t, "a complete preview", func() error {
			var incomplete []string
			if clients, incomplete = d.breaks(); len(incomplete) > 0 {
				return fmt.Errorf("%q", incomplete)
			}
			return nil
		})
		return clients
	}
	b.importJobs(4100)
	b.add(l.nodes[1].routed("idle-1"))
	a.knows("idle-1")
	complete(a) // b has now used its quota
	b.add(cart, web)
	a.knows("cart-1")
	a.knows("web-1")
	a.n.must(in(b.n.ns, func() error { return reachFrom(cart) }))
	eventually(t, "the probe", func() error { return b.sees("node shop/cart TCP/8080") })
	for _, d := range []*process{a, b} {
		if got := complete(d); !slices.Equal(got, []string{"shop/web"}) {
			t.Errorf("%s: breaks %q, want shop/web", d.n.name, got)
		}
	}
	if r, err := a.client.ForgetEdges(ctx, api.ForgetRequest{Namespace: "ci"}); err != nil || r.Edges != 4100 {
		t.Errorf("forgot %+v, %v", r, err)
	}
	eventually(t, "both nodes have forgotten them", func() error {
		if x, y := len(a.edges()), len(b.edges()); x != 2 || y != 2 {
			return fmt.Errorf("%d and %d edges", x, y)
		}
		return nil
	})
	b.kill()
	if got, incomplete := a.breaks(); len(got) != 1 || len(incomplete) != 1 || !strings.Contains(incomplete[0], b.n.name) {
		t.Errorf("with a node down: breaks %q, incomplete %q", got, incomplete)
	}
	if p, err := a.client.Preview(ctx, api.ApplyRequest{Mode: "learn", Services: []string{"*"}}); err != nil || len(p.Incomplete) > 0 {
		t.Errorf("the switch to learn queried other nodes: %+v, %v", p, err)
	}
}

// TestClusterOutlivesItsNodes: a job's edge and the policy history reach a node that never
// met the node that recorded them.
func TestClusterOutlivesItsNodes(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	first := l.start(2)
	db, job := l.nodes[2].routed("db-1"), l.nodes[2].routed("backup-1")
	db.serve(5432)
	first.add(db, job)
	first.n.must(job.reaches(db.v4, 5432))
	eventually(t, "the edge", func() error { return first.sees("shop/backup shop/db TCP/5432") })
	first.cni(job.request("DEL"))
	first.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Message: "older"})
	first.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "admin")}, Message: "newer"})
	inherited := func(d *process) error {
		generations, err := d.client.History(ctx, 0)
		if err != nil || len(generations) != 2 || generations[0].Message != "newer" {
			return fmt.Errorf("history %+v, %v", generations, err)
		}
		text, err := d.client.Generate(ctx, "shop", "shop/db", "native")
		if err != nil || !strings.Contains(text, "app: backup") {
			return fmt.Errorf("generated %s, %v", text, err)
		}
		return nil
	}
	old := first
	for i := range 2 {
		next := l.start(i)
		eventually(t, "the new node has joined", func() error { return inherited(next) })
		_, err := old.client.ClusterLeave(ctx, api.ClusterLeave{})
		old.n.must(err)
		old.stop()
		old = next
	}
	old.stop()
	last := l.start(1)
	last.n.must(inherited(last))
	last.do(api.ApplyRequest{Do: api.DoRollback})
	if list, err := last.client.Policies(ctx); err != nil || len(list) != 1 || !strings.Contains(list[0].YAML, "web") {
		t.Errorf("after a rollback: %+v, %v; want the older version", list, err)
	}
}
