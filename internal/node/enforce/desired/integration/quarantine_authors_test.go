package desired_test

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

// The annotations are those that the plugin writes, followed by a removal with another tool.
func TestAuthorsOfNamespaceQuarantines(t *testing.T) {
	n := nodetest.Open(t, t.TempDir(), time.Now)
	var authors []string
	n.Desired.Connect(desired.Hooks{Quarantined: func(who string, _, _ *desired.Snapshot) { authors = append(authors, who) }})
	const db, web = `{"kind":"service","name":"db","who":"alice"}`, `{"kind":"service","name":"web","who":"bob"}`
	for _, entries := range []string{db, db + "," + web, db + `,{"kind":"service","name":"web","who":"carol","lift":true}`, db, ""} {
		n.Desired.SetNamespaceQuarantines("shop", "["+entries+"]")
	}
	if want := []string{"alice", "bob", "carol", ""}; !slices.Equal(authors, want) {
		t.Errorf("got %q, want %q", authors, want)
	}
}
