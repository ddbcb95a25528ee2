package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

func (p *process) do(r api.ApplyRequest) api.ApplyResult {
	p.n.t.Helper()
	out, err := p.client.Apply(ctx, r)
	p.n.must(err)
	return out
}

// refuses wants a request to be refused with a code and words.
func (p *process) refuses(r api.ApplyRequest, code string, words ...string) {
	p.n.t.Helper()
	_, err := p.client.Apply(ctx, r)
	if !api.HasCode(err, code) {
		p.n.t.Fatalf("%+v: %v; want %s", r, err, code)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			p.n.t.Errorf("%+v: %v; want %q in it", r, err, w)
		}
	}
}

// rows is what is active: "shop/a web" for each policy, by the app that it lets in.
func (p *process) rows() string {
	p.n.t.Helper()
	list, err := p.client.Policies(ctx)
	p.n.must(err)
	var out []string
	for _, x := range list {
		app, _, _ := strings.Cut(strings.TrimPrefix(x.YAML, "# who may: "), "\n")
		if x.Mode == "shadow" {
			app += "?"
		}
		out = append(out, x.Name+"="+app)
	}
	return strings.Join(out, " ")
}

func (p *process) wantRows(when, want string) {
	p.n.t.Helper()
	if got := p.rows(); got != want {
		p.n.t.Errorf("%s: active %q, want %q", when, got, want)
	}
}

func number64(n uint64) *uint64 { return &n }

// TestPolicyHistory: every change is a generation with its author; any kept one can be gone back to, by a new
// generation.
func TestPolicyHistory(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	d.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("a", "web"), fixture.Allowing("b", "web")}, Message: "first"}) // 1
	d.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("a", "ad")}})                                                  // 2
	if r := d.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("a", "ad")}}); r.Generation != 2 {
		t.Errorf("the same again: %+v; want no generation of its own", r)
	}
	d.mode("shop/cart", "alert")                                                                                      // 3
	d.do(api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "a"}}})                                    // 4
	d.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("c", "web")}, Mode: "enforce", Services: []string{"*"}}) // 5
	d.wantRows("before", "b=web c=web")

	d.kill()
	d = n.start()
	list, err := d.client.History(ctx, 0)
	n.must(err)
	var got []string
	for _, g := range list {
		got = append(got, fmt.Sprintf("%d %s +%d ~%d -%d m%d", g.Number, g.Cause, g.Created, g.Changed, g.Removed, g.Modes))
		if g.UID == nil || *g.UID != uint32(os.Geteuid()) || g.PID != int32(os.Getpid()) || !strings.Contains(g.Who, fmt.Sprintf("(pid %d)", os.Getpid())) {
			t.Errorf("author of %+v", g)
		}
	}
	want := "5 apply +1 ~0 -0 m2, 4 delete +0 ~0 -1 m0, 3 mode +0 ~0 -0 m1, 2 apply +0 ~1 -0 m0, 1 apply +2 ~0 -0 m0"
	if s := strings.Join(got, ", "); s != want {
		t.Errorf("history\n%s\nwant\n%s", s, want)
	}
	if list[4].Message != "first" || strings.Join(list[4].Files, " ") != "a.yaml b.yaml" {
		t.Errorf("first: %+v", list[4])
	}
	one, err := d.client.Generation(ctx, 4)
	if err != nil || len(one.Changes) != 1 {
		t.Fatalf("generation 4: %+v, %v", one, err)
	}
	if c := one.Changes[0]; c.Name != "NetworkPolicy shop/a" || c.What != "removed" || c.File != "a.yaml:2" || !strings.Contains(c.Before, "app: ad") || c.After != "" {
		t.Errorf("generation 4: %+v; want the removal of shop/a with its text", c)
	}

	// Preview, then back: policies and modes of then, as generation 6.
	p, err := d.client.Preview(ctx, api.ApplyRequest{Do: api.DoRollback, Generation: number64(2)})
	if err != nil || strings.Join(p.Created, " ") != "NetworkPolicy shop/a" || strings.Join(p.Removed, " ") != "NetworkPolicy shop/c" ||
		strings.Join(p.Modes, "; ") != "all other services: enforce → learn" {
		t.Errorf("preview: %+v, %v", p, err)
	}
	if r := d.do(api.ApplyRequest{Do: api.DoRollback, Generation: number64(2)}); r.Generation != 6 {
		t.Errorf("rolled back: %+v", r)
	}
	d.wantRows("back at 2", "a=ad b=web")
	if p, err = d.client.Preview(ctx, api.ApplyRequest{Do: api.DoRollback}); err != nil || !strings.Contains(fmt.Sprint(p.Warnings), "generation 6 was itself a rollback (rollback to 2)") {
		t.Errorf("undo of an undo: %+v, %v", p, err)
	}
	d.do(api.ApplyRequest{Do: api.DoRollback}) // undoes the rollback
	d.wantRows("back at 5", "b=web c=web")
	d.do(api.ApplyRequest{Do: api.DoRollback, Generation: number64(0)})
	d.wantRows("back at 0", "")
	d.do(api.ApplyRequest{Do: api.DoRollback, Generation: number64(1)})
	d.wantRows("back at 1", "a=web b=web")
	d.refuses(api.ApplyRequest{Do: api.DoRollback, Generation: number64(99)}, api.NotFound, "generation 99: the newest is 9; bulkhead policy history lists them")
}

// TestPolicyHistoryAndFiles: the watched folder's files are the truth of their policies: no rollback goes
// round them.
func TestPolicyHistoryAndFiles(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	file := filepath.Join(n.dir, "policies", "a.yaml")
	write := func(app string) { n.must(os.WriteFile(file, []byte(fixture.Allowing("a", app).Data), 0o600)) }
	write("web")
	d := n.start() // 1: policyDir
	d.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("b", "web")}})
	d.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("b", "ad")}})
	d.do(api.ApplyRequest{Do: api.DoRollback, Generation: number64(2)}) // no file in between
	d.wantRows("back at 2", "a=web b=web")
	write("ad")
	eventually(t, "the file's change", func() error {
		if rows := d.rows(); rows != "a=ad b=web" {
			return errors.New(rows)
		}
		return nil
	})
	d.refuses(api.ApplyRequest{Do: api.DoRollback}, api.Conflict, "NetworkPolicy shop/a was different, and "+file+" manages it")
	d.refuses(api.ApplyRequest{Do: api.DoRollback, Generation: number64(1)}, api.Conflict, file, "--keep-files")
	r := d.do(api.ApplyRequest{Do: api.DoRollback, Generation: number64(1), KeepFiles: true})
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], file) {
		t.Errorf("kept: %+v", r)
	}
	d.wantRows("back at 1 but for files", "a=ad")
	n.must(os.Remove(file))
	eventually(t, "the file's end", func() error {
		if rows := d.rows(); rows != "" {
			return errors.New(rows)
		}
		return nil
	})
	d.refuses(api.ApplyRequest{Do: api.DoRollback}, api.Conflict, "was managed by "+file+", which no longer contains it")

	// What changes in the folder while no daemon runs is a generation as well.
	d.kill()
	write("late")
	d = n.start()
	list, err := d.client.History(ctx, 1)
	if err != nil || list[0].Cause != "policyDir" || list[0].Created != 1 || list[0].Who != "bulkheadd" || list[0].UID != nil {
		t.Errorf("newest: %+v, %v", list, err)
	}
}
