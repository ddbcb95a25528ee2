package daemon

import (
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestClusterUndo reverts a change and its review decision on another node than the one that made them.
func TestClusterUndo(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	cart, web := l.nodes[0].routed("cart-1"), l.nodes[0].routed("web-1")
	a.add(cart, web)
	b.knows("web-1")
	b.knows("cart-1")
	cart.serve(8080)
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Mode: "enforce", Wait: "2m"})
	wantDenied := func() {
		if web.reaches(cart.v4, 8080) == nil {
			t.Error("web reaches cart")
		}
	}
	awaitReview := func(denied, decided int) {
		for _, d := range []*process{a, b} {
			eventually(t, "the review of "+d.n.name, func() error {
				if r, err := d.client.Review(t.Context()); err != nil || len(r.Denied) != denied || len(r.Held) != decided {
					return fmt.Errorf("got %+v, %v; want %d denied and %d decided", r, err, denied, decided)
				}
				return nil
			})
		}
	}
	wantDenied()
	awaitReview(1, 0)

	call := api.Call{Connection: api.Connection{Client: "shop/web", Server: "shop/cart", Protocol: "TCP", Port: 8080}}
	patch, err := a.client.Patch(t.Context(), api.PatchRequest{Calls: []api.Call{call}})
	a.n.must(err)
	a.do(api.ApplyRequest{Edits: patch.Edits, Decisions: &api.Decisions{Accept: patch.Edges}, Wait: "2m"})
	awaitReview(0, 1)

	newest, err := b.client.History(t.Context(), 1)
	b.n.must(err)
	b.refuses(api.ApplyRequest{Do: api.DoUndo}, api.Conflict, a.n.name, fmt.Sprint("with the number ", newest[0].Number))
	b.do(api.ApplyRequest{Do: api.DoUndo, Change: newest[0].Number, Wait: "2m"})
	wantDenied()
	awaitReview(1, 0)
}
