package tamper

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
)

func TestWaitingDELExplainsRemovals(t *testing.T) {
	gone := firewall.Event{Kind: firewall.EventLink, Index: 2, Time: time.Now()}
	for _, leaving := range []bool{false, true} {
		if got := (Attachment{Leaving: leaving}).explains(gone); got != leaving {
			t.Errorf("DEL waiting %t: a removed interface is explained: %t", leaving, got)
		}
	}
}

func TestChangesWaitForTheEngine(t *testing.T) {
	for _, test := range []struct {
		age            time.Duration
		querying, want bool
	}{{0, false, true}, {UnannouncedWait, false, false}, {UnannouncedWait, true, true}, {engineWait, true, false}} {
		if got := (Attachment{Querying: test.querying}).undecided(time.Now().Add(-test.age)); got != test.want {
			t.Errorf("%+v: undecided: %t", test, got)
		}
	}
}
