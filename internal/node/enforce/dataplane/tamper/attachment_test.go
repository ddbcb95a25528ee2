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
