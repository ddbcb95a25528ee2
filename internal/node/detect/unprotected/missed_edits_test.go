package unprotected_test

import (
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
)

// A new node replaces the only one, and may list the policies before it has the ledger.
func TestNewNodeDetectsMissedEdits(t *testing.T) {
	for _, isLedgerLate := range []bool{false, true} {
		for want, allow := range map[string]string{setMode: allowAPI, tryFirst: ""} {
			t.Run(fmt.Sprint(isLedgerLate, " ", want), func(t *testing.T) {
				node := func(allow string, modes map[string]string) *rig {
					r := newRig(t, inKubernetes, func(r *rig) { r.cfg.Cluster = &config.Cluster{} })
					r.Index.SetNodes(map[string]identity.NodeInfo{"b": {}})
					r.run("shop/db")
					r.objects(map[string]string{"shop/closed": closeIn, "shop/allow": allow})
					r.label("shop", modes)
					return r
				}
				old := node("", map[string]string{"": "learn"})
				old.expect()
				old.object("shop/allow", allowAPI)
				old.label("shop", enforce)
				old.expect()

				r := node(allow, map[string]string{"": "alert"})
				r.now = old.now
				if isLedgerLate {
					r.watcher.Check(t.Context())
				}
				for updates, _ := old.ledger.TakeUpdates(); updates != nil; updates, _ = old.ledger.TakeUpdates() {
					r.ledger.Receive(updates)
				}
				r.expect(want)
			})
		}
	}
}
