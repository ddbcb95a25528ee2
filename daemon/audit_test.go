package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// TestAudit verifies that each change is logged with its user, origin and states, on its own node and on the others,
// and across restarts. An altered line is identified.
func TestAudit(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	one := fixture.Allowing("a", "web")
	a.do(api.ApplyRequest{Files: []api.File{one}, Message: "first", ConfirmWithin: "1m"})
	_, err := a.client.Confirm(ctx, api.ConfirmRequest{})
	a.n.must(err)
	a.mode("shop/cart", "alert")
	eventually(t, "b has the first changes", func() error { // otherwise it would receive only their result
		list, err := b.client.Audit(ctx, 0)
		changes := 0
		for _, e := range list {
			changes += len(e.Changes)
		}
		if err == nil && changes < 2 {
			err = fmt.Errorf("%d changes", changes)
		}
		return err
	})
	a.kill()
	a = l.start(0)
	a.do(api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "a"}}})

	rows := func(p *process) string {
		list, err := p.client.Audit(ctx, 0)
		p.n.must(err)
		var out strings.Builder
		for _, e := range list {
			fmt.Fprintf(&out, "%d %s %s %s", e.Line, e.From, e.Action, e.Message)
			for _, c := range e.Changes {
				fmt.Fprintf(&out, " [%s: %d %d]", c.Name, len(c.Before), len(c.After))
			}
			out.WriteString("\n")
			if e.From == "api" && (*e.UID != uint32(os.Geteuid()) || e.PID != int32(os.Getpid()) || e.Process == "" || e.Who == "") {
				t.Errorf("%+v", e)
			}
			if e.From == "gossip" && e.Who != l.nodes[0].name {
				t.Errorf("%+v; want what %s wrote", e, l.nodes[0].name)
			}
		}
		return out.String()
	}
	text := len(one.Data)
	want := fmt.Sprintf(`1 api apply first [NetworkPolicy shop/a: 0 %[1]d]
2 api confirm 
3 api mode  [mode of shop/cart: 7 5]
4 api delete  [NetworkPolicy shop/a: %[1]d 0]
`, text)
	if got := rows(a); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	eventually(t, "b has its lines", func() error {
		if got := rows(b); strings.Count(got, "[") != 3 || strings.Count(got, " gossip cluster ") != strings.Count(got, "\n") { // changes may come together
			return fmt.Errorf("%s", got)
		}
		return nil
	})
	for _, p := range []*process{a, b} {
		if r, err := p.client.VerifyAudit(ctx); err != nil || r.Fault != "" || r.First != 1 {
			t.Errorf("%+v, %v", r, err)
		}
	}
	file := filepath.Join(a.n.dir, "state", store.AuditFile)
	lines, err := os.ReadFile(file)
	a.n.must(err)
	a.n.must(os.WriteFile(file, []byte(strings.Replace(string(lines), `"after":"alert"`, `"after":"learn"`, 1)), 0o600))
	if r, err := a.client.VerifyAudit(ctx); err != nil || r.Fault != "line 3 was changed" {
		t.Errorf("%+v, %v", r, err)
	}
}
