package query_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

// TestListOfEndingQuarantine covers rules that still cut a workload off although no order asks for that.
func TestListOfEndingQuarantine(t *testing.T) {
	for _, tt := range []struct {
		name       string
		noResponse bool
		lasts      time.Duration
		rows       int
		reason     string
	}{
		{"a response", false, time.Hour, 1, "why"},
		{"it is ending", true, time.Second, 0, ""},
		{"its rules stay", true, time.Hour, 1, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			now := time.Now()
			n := nodetest.New(t, t.TempDir(), &now)
			n.Protection.Connect(func() state.Report {
				var rules state.Rules
				if time.Since(now) < tt.lasts {
					rules = state.Rules{Quarantine: "why", NoResponse: tt.noResponse}
				}
				return state.Report{Orders: true, Workloads: map[string]state.Rules{"shop/web-1": rules}}
			})
			out, err := n.Query.Quarantines(t.Context())
			if list := out.Quarantines; err != nil || len(list) != tt.rows || tt.rows > 0 && list[0].Reason != tt.reason {
				t.Errorf("%s: got %+v, %v; want %d rows with the reason %q", tt.name, list, err, tt.rows, tt.reason)
			}
		})
	}
}

func TestLiftReportsTargetsWithoutQuarantine(t *testing.T) {
	service, pod := api.QuarantineRequest{Services: []string{"shop/web"}}, api.QuarantineRequest{Workloads: []string{"shop/web-1"}}
	other := api.QuarantineRequest{Services: []string{"shop/cart"}}
	for _, tt := range []struct {
		name      string
		set       *api.QuarantineRequest
		lift      api.QuarantineRequest
		hasEnded  bool // the pod
		responded bool // only the report of its node has the quarantine
		want      []string
	}{
		{name: "a free service", lift: service, want: service.Services},
		{name: "a free pod", set: &other, lift: pod, want: pod.Workloads},
		{name: "a service", set: &service, lift: service},
		{name: "a service without pods", set: &service, lift: service, hasEnded: true},
		{name: "the pod of a service", set: &pod, lift: service},
		{name: "the ended pod of a service", set: &pod, lift: service, hasEnded: true},
		{name: "the service of a pod", set: &service, lift: pod},
		{name: "a response", lift: service, responded: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			now := time.Now()
			n := nodetest.New(t, t.TempDir(), &now)
			n.Protection.Connect(func() state.Report {
				var rules state.Rules
				if tt.responded {
					rules.Quarantine = "why"
				}
				return state.Report{Orders: true, Workloads: map[string]state.Rules{"shop/web-1": rules}}
			})
			if tt.set != nil {
				if _, err := n.Query.Quarantine(t.Context(), *tt.set); err != nil {
					t.Fatal(err)
				}
			}
			if tt.hasEnded {
				n.Index.Withdraw("web-1", identity.SourceCNI)
			}

			tt.lift.Lift = true
			for _, tt.lift.DryRun = range []bool{true, false} {
				if got, err := n.Query.Quarantine(t.Context(), tt.lift); err != nil || !slices.Equal(got.NotFound, tt.want) {
					t.Errorf("%s, %+v: got %q, %v; want %q", tt.name, tt.lift, got.NotFound, err, tt.want)
				}
			}
		})
	}
}
