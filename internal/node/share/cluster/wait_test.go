package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// TestOverwritten verifies that a change reports when a concurrent change on another node has won.
func TestOverwritten(t *testing.T) {
	c := testMember(t, "a")
	c.Cluster = &gossip.Cluster{State: gossip.NewState(gossip.StateConfig{Node: "a", Key: keyNumber(1), Now: time.Now, Broadcast: func(string, []byte, []byte) {}})}
	mine := gossip.Record{Class: desired.ClassPolicy, Key: "Policy/shop/cart", Node: "a", Time: 5 << 16, Value: []byte("mine")}
	if err := c.State.Put(mine); err != nil {
		t.Fatal(err)
	}
	if got := c.Overwritten([]gossip.Record{mine}); len(got) != 0 {
		t.Errorf("nobody else wrote: %q", got)
	}
	if err := c.State.Put(gossip.Record{Class: desired.ClassPolicy, Key: mine.Key, Node: "b", Time: 6 << 16, Value: []byte("other")}); err != nil {
		t.Fatal(err)
	}
	if got := c.Overwritten([]gossip.Record{mine}); len(got) != 1 || !strings.HasPrefix(got[0], "Policy shop/cart was changed on b at the same time") {
		t.Errorf("somebody else wrote: %q", got)
	}
}
