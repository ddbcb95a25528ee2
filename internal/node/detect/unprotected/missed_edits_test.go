package unprotected_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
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
				r.receiveLedger(old.ledger)
				r.expect(want)
			})
		}
	}
}

func TestNewNodeDetectsMissedFirstPolicy(t *testing.T) {
	node := func() *rig {
		r := newRig(t, inKubernetes, func(r *rig) { r.cfg.Cluster = &config.Cluster{} })
		r.Index.SetNodes(map[string]identity.NodeInfo{"b": {}})
		r.run("shop/db")
		r.apply(api.ApplyRequest{Files: []api.File{{Name: "all.yaml", Data: closeAll}}})
		return r
	}
	old := node()
	old.label("shop", enforce)
	old.expect()

	r := node()
	r.now = old.now
	r.object("shop/out", closeOut)
	r.watcher.Check(t.Context())
	r.receiveLedger(old.ledger)
	r.expect(tryFirst)
}

// The store has the earlier version of a file that was edited while the daemon was stopped.
func TestHostComparesFilesAtItsStart(t *testing.T) {
	lowered := strings.Replace(shopPolicy, "workload-mode: enforce", "workload-mode: alert", 1)
	for want, text := range map[string]string{
		"restore it: bulkhead mode":        lowered,
		"try them first: bulkhead protect": strings.Replace(lowered, "[Ingress]", "[Ingress, Egress]", 1),
	} {
		r := newShop(t)
		r.stop()
		r.start()
		r.write(text)
		r.expect(want)
	}
}

func (r *rig) receiveLedger(from *ledger.Ledger) {
	for updates, _ := from.TakeUpdates(); updates != nil; updates, _ = from.TakeUpdates() {
		r.ledger.Receive(updates)
	}
}
