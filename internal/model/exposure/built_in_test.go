package exposure

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestProbedPortsOfClosedNode(t *testing.T) {
	list, err := policy.Parse("db.yaml", []byte("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: db, namespace: shop},"+
		" spec: {podSelector: {}, allowNode: false}}"))
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	index, db := identity.NewIndex("a"), modeltest.Workload("shop/db")
	db.ProbePorts = []uint16{3306}
	index.Upsert(db)

	x, err := Of(&Input{State: stateOf(t, index.View(), set), Now: time.Now()}, api.ExposureRequest{Details: true})
	if err != nil {
		t.Fatal(err)
	}
	for rule, ports := range map[string]string{policy.BuiltInProbe: "TCP/3306", policy.BuiltInSelf: "everything"} {
		if got := x.Services[0].Permissions; !slices.ContainsFunc(got, func(p api.Permission) bool { return p.Rule == rule && p.Ports == ports }) {
			t.Errorf("got %+v, want %s on %s", got, rule, ports)
		}
	}
}
