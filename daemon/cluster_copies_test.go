package daemon

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// TestClusterKilledNode: what a killed node has observed reaches a node that never met it.
func TestClusterKilledNode(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, b := l.start(0), l.start(1)
	cart, web := l.nodes[1].routed("cart-1"), l.nodes[1].routed("web-1")
	cart.serve(8080)
	b.add(cart, web)
	a.knows("cart-1")
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Shadow: true, Wait: "1m"})
	a.n.must(web.reaches(cart.v4, 8080))

	// A query would fetch the evidence, so this reads the store.
	wait.Until(t, "the first node has stored the evidence and the alert", func() (any, bool) {
		raw, err := os.ReadFile(filepath.Join(a.n.dir, "state", store.FileName))
		return err, bytes.Contains(raw, []byte(`"denied":1,"opened"`)) && bytes.Contains(raw, []byte(`"state":{"key"`))
	})
	b.kill()

	c := l.start(2)
	eventually(t, "the new node has both", func() error {
		list, err := c.client.Policies(api.WithScope(ctx, api.Scope{Node: api.AllNodes, Report: func(api.Coverage) {}}))
		if err != nil || len(list) != 1 || list[0].Shadow == nil || list[0].Shadow.Denied != 1 {
			return fmt.Errorf("policies %+v, %v", list, err)
		}
		if alerts := c.alertsOf(alert.Shadow); len(alerts) != 1 || alerts[0].Node != b.n.name {
			return fmt.Errorf("alerts %+v", alerts)
		}
		return nil
	})
}

// TestClusterChangeNumbers: a number names the same change on a node that has a change of its own, one that was down, and
// one that joins later.
func TestClusterChangeNumbers(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, b := l.start(0), l.start(1)
	a.add(l.nodes[0].routed("cart-1"))
	b.knows("cart-1")
	create := func(d *process, name, wait string) {
		d.do(api.ApplyRequest{Files: []api.File{fixture.Allowing(name, "web")}, Wait: wait})
	}
	lists := func(d *process, want string) {
		t.Helper()
		wait.Equal(t, "the history of "+d.n.name, want, func() (text string) {
			list, _ := d.client.History(ctx, 0)
			for _, row := range list {
				if g, err := d.client.Generation(ctx, row.Number); err == nil && len(g.Changes) > 0 {
					text += fmt.Sprintf("%d %s %s; ", g.Number, filepath.Base(g.Changes[0].Name), g.Changes[0].What)
				}
			}
			return text
		})
	}

	create(a, "one", "1m")
	a.n.must(os.MkdirAll(filepath.Join(a.n.dir, "policies"), 0o700))
	a.n.must(os.WriteFile(filepath.Join(a.n.dir, "policies", "own.yaml"), []byte(fixture.Allowing("own", "web").Data), 0o600))
	lists(a, "2 own created; 1 one created; ")
	create(a, "three", "1m")
	lists(b, "3 three created; 1 one created; ")

	b.stop()
	create(a, "four", "")
	create(a, "five", "")
	b = l.start(1)
	lists(b, "5 five created; 4 four created; 3 three created; 1 one created; ")
	b.do(api.ApplyRequest{Do: api.DoUndo, Change: 4, Wait: "1m"})
	lists(a, "6 four removed; 5 five created; 4 four created; 3 three created; 2 own created; 1 one created; ")

	late := l.start(2)
	eventually(t, "the new node has copied a history", func() error {
		if g, err := late.client.Generation(ctx, 5); err != nil || len(g.Changes) != 1 || filepath.Base(g.Changes[0].Name) != "five" {
			return fmt.Errorf("change 5: %+v, %v", g, err)
		}
		return nil
	})
}
