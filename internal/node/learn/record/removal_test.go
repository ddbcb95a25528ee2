package record_test

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestRemovedRulesAreAnOpenPeriod(t *testing.T) {
	for _, killed := range []bool{false, true} {
		r := newRig(t)
		r.at(1).admit("db", 5432)
		r.at(10).History.Flush(true)
		if !killed {
			r.History.Stop()
		}
		r.removal = &downtime.Order{Time: noon.Add(20 * time.Second), Who: "alice"}
		r.at(50).start()

		gap := "10-50 down"
		r.at(60).want(api.RecordProtection, "0-1 open enforce", "1-10 enforced enforce", "20-50 unprotected", "50-60 enforced enforce", gap)
		r.want(api.RecordChanges, "1-1 NetworkPolicy shop/db created widens 0", "20-20 rules removed (emergency switch without the daemon) widens 1", gap)
	}
}

func TestRemovedRulesWidenAWorkloadThatStartsMeanwhile(t *testing.T) {
	r := newRig(t)
	r.at(1).admit("db", 5432)
	r.Index.Withdraw("db-1", identity.SourceCNI)
	r.at(5).History.Confirm("db-1")
	r.at(10).History.Stop()
	r.removal = &downtime.Order{Time: noon.Add(20 * time.Second), Who: "alice"}
	r.at(50).start()

	changes := r.at(60).read(api.RecordQuery{Kind: api.RecordChanges}).Changes
	if got := changes[len(changes)-1].Widened; !slices.Equal(got, []api.Widening{{Service: "shop/db"}}) {
		t.Errorf("the removal widened %+v, want only shop/db", got)
	}
}

func TestSwitchWidensADeclaredMode(t *testing.T) {
	r := newRig(t, func(r *rig) { r.defaultMode = policy.AlertMode })
	r.at(2).apply(api.ApplyRequest{Files: []api.File{{Name: "db.yaml", Data: `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db, namespace: shop, annotations: {bulkhead.dev/workload-mode: enforce}}
spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]}
`}}})
	r.at(3).mode(desired.AllServices, "learn")

	changes := r.at(4).read(api.RecordQuery{Kind: api.RecordChanges}).Changes
	if got := changes[len(changes)-1].Widened; !slices.Equal(got, []api.Widening{{Service: "shop/db"}}) {
		t.Errorf("the switch widened %+v, want only shop/db", got)
	}
}

func TestDeniedLookupsAreRows(t *testing.T) {
	r := newRig(t)
	for _, second := range []int{5, 9} {
		r.Observer.HandleLookup(lookups.Denied{
			Lookup:  alert.Lookup{Workload: r.Index.View().Workload("db-1"), Name: "maps.example", Stopped: true},
			Queried: r.at(second).now, By: policy.Key{Namespace: "shop", Name: "names"}, Mode: policy.Enforce,
		})
	}
	if live, _ := r.Observer.Flows(api.FlowQuery{Verdict: api.VerdictDeny}, nil); len(live) != 2 {
		t.Errorf("the recent flows are %+v, want both lookups", live)
	}

	r.History.Stop()
	r.at(20).start()
	r.want(api.RecordCalls, "5-9 0 deny x2 shop/names", "9-20 down")
	rows := r.read(api.RecordQuery{Kind: api.RecordCalls, Policy: "names"}).Calls
	if len(rows) != 1 || rows[0].Name != "maps.example" || rows[0].Protocol != api.ProtocolLookup {
		t.Errorf("got %+v, want the lookup of maps.example", rows)
	}
}
