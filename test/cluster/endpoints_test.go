package cluster

import "testing"

// TestEndpointKnownEverywhere starts and ends a container on n2. All nodes learn it, policies that select its labels
// admit it on nodes whose inventory lacks it, and all nodes forget it afterward.
func TestEndpointKnownEverywhere(t *testing.T) {
	fixture := fiveNodes(t)
	ctx := soon(t)
	must(t, fixture.Apply(ctx, "n3", Only("b", "b", "a")))
	must(t, fixture.Holds(ctx, "b", true, fixture.Names()...))
	must(t, fixture.Detach(ctx, "shop/a2"))
	must(t, fixture.Knows(ctx, "shop/a2", false, fixture.Names()[2:]...))

	must(t, fixture.Attach(ctx, "shop/a2"))
	must(t, fixture.Known(ctx))
	for _, server := range []string{"shop/b1", "shop/b4", "shop/b5"} {
		must(t, allowed(ctx, fixture, "shop/a2", fixture.Addr(server, true)))
		must(t, allowed(ctx, fixture, "shop/a2", fixture.Addr(server, false)))
		must(t, denied(ctx, fixture, "shop/c2", fixture.Addr(server, true)))
	}
}
