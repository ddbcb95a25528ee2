package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestEmbeddedResolver imitates Docker's resolver, which forwards queries from the node. Its responses also contain an
// address that the real resolver never sent, as a forged response would.
func TestEmbeddedResolver(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		network        string
		v6, redirected bool
	}{{"udp", false, false}, {"udp", true, true}, {"tcp", false, true}, {"tcp", true, false}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			l := newDNSLab(t, true, web...)
			l.hostResolvers = []netip.Addr{l.resolver.addr(c.v6)}
			l.localDomain = ruleset.SingleLabels
			l.serveEmbedded(c.network)
			spec := l.spec(policy.Enforce)
			spec.Redirected = c.redirected
			spec.AnswersWatchdog = false // on a busy machine it would let responses bypass the queue
			if _, err := l.client.open(t).Apply(Compile(spec)); err != nil {
				t.Fatal(err)
			}
			var responses atomic.Int32
			l.onResponse = func([]byte) { responses.Add(1) }
			l.read()
			conn, err := l.client.dial(c.network, netip.AddrPortFrom(ruleset.EmbeddedResolver, 53), kerneltest.Patience(true))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			lookUp(t, conn, "local.example.com", dnsmessage.TypeA)
			if got := responses.Load(); got != 1 {
				t.Errorf("got %d responses, want the one for the name of a container", got)
			}
			var want []netip.Addr
			for range 20 { // each address must be allowed before its response arrives
				want = append(want, lookUp(t, conn, "api.example.com", dnsmessage.TypeA)[1])
				if got := l.client.ns.Learned(); !slices.Equal(got, want) {
					t.Fatalf("allowed %v, want %v", got, want)
				}
			}

			if c.network == "udp" {
				before := l.answers.Stats().Packets
				lookUp(t, conn, "db", dnsmessage.TypeA)
				if l.answers.Stats().Packets > before {
					t.Error("the response for a single label was queued")
				}
			}
		})
	}
}

// serveEmbedded runs the imitation of Docker's resolver. The upstream resolver answers each query with a new address.
func (l *dnsLab) serveEmbedded(network string) {
	last := netip.MustParseAddr("10.78.0.0")
	l.zone.serve(func(name string, _ dnsmessage.Type) []dnsmessage.Resource {
		last = last.Next()
		return []dnsmessage.Resource{recordA(name, 60, last)}
	})
	embedded := &testZone{}
	embedded.serve(func(name string, kind dnsmessage.Type) []dnsmessage.Resource {
		out := []dnsmessage.Resource{recordA(name, 60, netip.MustParseAddr("10.78.9.9"))}
		if name == "local.example.com" || name == "db" {
			return out
		}
		conn, err := (&testWorkload{path: l.node.path}).dial(network, netip.AddrPortFrom(l.hostResolvers[0], 53), kerneltest.Patience(true))
		if err != nil {
			l.t.Error(err)
			return out
		}
		defer conn.Close()
		return append(out, recordA(name, 60, lookUp(l.t, conn, name, kind)[0]))
	})
	(&testWorkload{path: l.client.path, v4: ruleset.EmbeddedResolver, v6: netip.IPv6Loopback()}).serveDNS(l.t, embedded)
}
