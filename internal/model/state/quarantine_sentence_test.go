package state

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestQuarantineSentence(t *testing.T) {
	view := identity.NewIndex("n1").View()
	target := QuarantineTarget{api.QuarantineOfWorkload, "shop", "db-1"}
	expect := func(set *policy.Set, want string) {
		t.Helper()
		if got := target.Sentence(view, set); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	set, _ := QuarantineOrder{QuarantineTarget: target, Alert: "abc"}.Set()
	expect(set, "shop/db-1 is in quarantine for alert abc; bulkhead alerts ack abc ends that")
	set, _ = UnidentifiedSet("shop", "Docker")
	expect(set, "shop/db-1 is isolated until Docker reports its labels")
	set, _ = QuarantineSet("shop", "its reason is finished text")
	expect(set, "shop/db-1: its reason is finished text")
}
