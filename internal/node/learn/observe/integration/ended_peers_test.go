package observe_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// TestCountedDenialsOfReplacedPod verifies who is charged with the denials that the kernel counted for an address that
// passed from db, which policy allows, to another service.
func TestCountedDenialsOfReplacedPod(t *testing.T) {
	for _, tt := range []struct {
		name    string
		counted time.Duration // the start of the interval, relative to the change of the owner
		want    []string
	}{
		{"the interval includes the change", -time.Second, nil},
		{"the interval follows the change", time.Second, []string{"shop/store"}},
	} {
		s := newScene(t)
		s.apply("enforce", strings.NewReplacer("cart", "db", "80", "5432").Replace(webToCart))
		start := func(app string, since time.Time) {
			s.Index.Upsert(identity.Workload{ID: app, Namespace: "shop", Name: app + "-0", Labels: identity.Labels{"app": app},
				Addrs: []netip.Addr{netip.MustParseAddr(ended)}, Source: identity.SourceGossip, Since: since})
		}
		start("db", time.Now().Add(-time.Hour))
		s.Index.Withdraw("db", identity.SourceGossip)
		change := time.Now() // the index has the real clock
		start("store", change)

		s.now = change.Add(3 * time.Second)
		r := egress(ended, 5432, dropped, repeat)
		r.CountedSince = change.Add(tt.counted)
		s.handle(r)

		var got []string
		for _, e := range s.Observer.Graph.Edges() {
			if e.Denied() > 0 {
				got = append(got, e.Server.String())
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: denials of %q, want %q", tt.name, got, tt.want)
		}
	}
}
