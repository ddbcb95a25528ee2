package cluster

import (
	"bufio"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// call is how long one try of a connection may take. What is allowed takes a millisecond; a first
// packet that was dropped costs a second.
const call = 500 * time.Millisecond

// TestPolicyHoldsEverywhere applies a policy on n1 and holds that it stops connections between
// containers of n3 and n5: new ones, one that was open, both families; lets through what it allows; and
// that another node can take it out.
func TestPolicyHoldsEverywhere(t *testing.T) {
	fixture := fiveNodes(t)
	ctx := soon(t)
	for _, v4 := range []bool{true, false} {
		for _, from := range []string{"shop/a3", "shop/c3", "shop/a5"} {
			must(t, allowed(ctx, fixture, from, fixture.Addr("shop/b5", v4)))
		}
	}
	kept, err := fixture.Stream("shop/a3", fixture.Addr("shop/b5", false), time.Minute)
	must(t, err)

	open, err := fixture.First("shop/c3", fixture.Addr("shop/b5", true))
	must(t, err)
	defer open.Close()
	responses := bufio.NewReader(open)
	must(t, ask(responses, open, time.Now().Add(patience)))

	files := []api.File{{Name: "b.yaml", Data: Only("b", "b", "a")}}
	result, err := fixture.API("n1").Apply(ctx, api.ApplyRequest{Files: files, Wait: "2m"})
	must(t, err)
	if ask(responses, open, time.Now().Add(2*time.Second)) == nil {
		t.Errorf("a revoked connection got a response after the nodes had reported %+v", result.Nodes)
	}
	for _, v4 := range []bool{true, false} {
		must(t, denied(ctx, fixture, "shop/c3", fixture.Addr("shop/b5", v4)))
		must(t, denied(ctx, fixture, "shop/c5", fixture.Addr("shop/b3", v4)))
		must(t, allowed(ctx, fixture, "shop/a3", fixture.Addr("shop/b5", v4)))
		must(t, allowed(ctx, fixture, "shop/a5", fixture.Addr("shop/b3", v4)))
	}
	if err := kept.Stop(); err != nil {
		t.Errorf("an allowed connection was lost: %v", err)
	}
	must(t, fixture.Delete(ctx, "n4", "b"))
	must(t, allowed(ctx, fixture, "shop/c3", fixture.Addr("shop/b5", true)))
	must(t, fixture.AwaitAgreement(ctx))
}
