package story

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// Law 11 must notice a state that lasts for only one exchange, and that leaves no trace in the matrix.
func TestFlightNoticesPlantedFaults(t *testing.T) {
	roottest.Need(t)
	for check, plant := range map[string]func(p *player){
		"breaks-address": func(p *player) {
			p.outside.run("nft -f -", "table inet loss { chain in { type filter hook input priority 0; policy drop; }; }")
			p.flight.sweep()
			p.outside.run("nft -f -", "delete table inet loss")
		},
		"admits-address": func(p *player) {
			p.execute("mode", "shop/web", "alert")
			p.flight.sweep()
			p.execute("mode", "shop/web", "enforce", "--yes")
		},
	} {
		t.Run(check, func(t *testing.T) {
			t.Parallel()
			r := perform(story{platform: "compose"}, func(p *player, take func(...string)) {
				take("deploy shop/web tier=front", "policy same-namespace shop 1", "bulkhead mode shop/web enforce",
					"stranger shop/web 198.51.100.20 443", "stranger 198.51.100.20 shop/web 8080", "keep-calling")
				p.change("plant", func(*turn) { plant(p) })
			})
			if want := "law11/" + check + "/plant"; r.failure == nil || r.failure.signature() != want {
				t.Errorf("got:\n%v\nwant the failure %s", r, want)
			}
		})
	}
}
