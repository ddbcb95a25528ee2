package observe_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// The next daemon takes a stored edge for reported, so its alert must not be stored any later.
func TestAlertIsStoredWithItsEdge(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Health.SetUnready("")
	if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: "web.yaml", Data: webToCart}}}); err != nil {
		t.Fatal(err)
	}

	denied := egress(outside, 443, dropped)
	denied.Time = now
	n.Observer.HandleRecord(denied.Workload, denied)
	nodetest.Run(t, n.Alerts.Run)
	wait.Until(t, "the alert", func() (any, bool) {
		list, err := n.Alerting.Alerts(t.Context(), "", 1)
		return err, len(list) > 0
	})
	if err := n.Observer.StoreWithdrawals(); err != nil { // it stores all that was learned
		t.Fatal(err)
	}

	if stored, err := n.Store.Alerts(); err != nil || len(stored) != 1 || stored[0].Alert.Kind != alert.DeniedBy {
		t.Errorf("got the stored alerts %v and error %v, want that of the denial", stored, err)
	}
}
