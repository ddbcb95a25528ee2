package observe

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
)

func TestVolumeOfRemovedNode(t *testing.T) {
	now := time.Now()
	e := envtest.New(t, func() time.Time { return now })
	retained := ledger.Register(ledger.New(e.Store, e.Hub, e.Log, e.Now), "volumes", weekRules)
	backup := func(v *volumes, bytes uint64) (unusual bool) {
		for _, n := range []uint64{0, bytes, 0} {
			now = now.Add(time.Hour)
			_, odd := v.note(identity.Service{Namespace: "shop", Name: "db"}, alert.VolumeTest{}, n, now)
			unusual = unusual || odd
		}
		return unusual
	}
	if !backup(&volumes{retained: retained}, 1<<30) {
		t.Error("the first backup is not unusual")
	}
	if backup(&volumes{retained: retained}, 1<<30) {
		t.Error("the same backup is unusual on a new node")
	}
	if !backup(&volumes{retained: retained}, 1<<40) {
		t.Error("a far larger volume is not unusual on a new node")
	}
}
