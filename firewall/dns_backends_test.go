package firewall

import (
	"context"
	"net/netip"
	"sync"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Behind a socket load balancer, answers come from the target port of a resolver's pod. They are read with and without
// a guard, and whether they are queued or only logged.
func TestAnswersOfResolverBackends(t *testing.T) {
	for name, c := range map[string]struct{ guarded, queued bool }{
		"logged by the guard": {true, false}, "logged inside": {false, false}, "queued": {true, true}, "queued without a guard": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newQueryLab(t)
			l.ifc.HostIndex = hostIndex(t, l.node, l.ifc.Host)
			if !c.guarded {
				l.unguarded()
			}
			l.useTargetPort(t)
			l.resolver.Zone.Store(&map[string]netip.Addr{"api.example": netip.MustParseAddr("198.51.100.7")})

			spec := l.spec(policy.Learn, policy.Sides{})
			spec.Hear, spec.Resolvers, spec.ResolverBackends = true, []netip.Addr{netip.MustParseAddr("192.0.2.53")}, l.backends
			if c.queued {
				spec.Sides.Egress.Names = []policy.NameEntry{{Name: "api.example"}}
			}
			l.open(t)
			if _, err := l.ns.Apply(Compile(spec)); err != nil {
				t.Fatal(err)
			}
			answers, err := OpenAnswers(AnswersConfig{Namespace: l.path, Node: l.node.path, Interfaces: spec.Interfaces, Hear: spec.HearsOnly()})
			if err != nil {
				t.Fatal(err)
			}
			defer answers.Close()

			ctx, cancel := context.WithTimeout(t.Context(), kerneltest.Patience(true))
			var reader sync.WaitGroup
			defer reader.Wait()
			defer cancel()
			learned := make(chan flow.Answer, 2*len(l.backends))
			reader.Go(func() {
				_ = answers.Run(ctx, func(a flow.Answer) error { learned <- a; return nil }) // a failure shows as a missing answer
			})
			for _, server := range l.backends {
				for _, network := range []string{"udp", "tcp"} {
					l.expect(t, dnstest.Dial(t, l.path, network, server), true, dnstest.Query("api.example", false))
					select {
					case <-learned:
					case <-ctx.Done():
						t.Fatalf("got no answer from %s %s, want one", network, server)
					}
				}
			}
		})
	}
}
