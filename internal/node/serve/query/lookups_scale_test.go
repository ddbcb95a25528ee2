package query

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The replicas of a crawler or a DNS tunnel look up other names on each node.
func TestNamesOfManyNodesAreMergedOnce(t *testing.T) {
	const count = 200
	nodes := map[string]nodeLookups{}
	for i := range count {
		found := map[string]time.Time{"shared.example": {}}
		for j := range policy.MaxLookupNames {
			found[fmt.Sprintf("%d.%d.example", j, i)] = time.Time{}
		}
		nodes[fmt.Sprint("node", i)] = nodeLookups{Records: map[string]*lookups.Record{"shop/web": {Found: found}}}
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	names := namesByService(nodes)["shop/web"]
	runtime.ReadMemStats(&after)

	if want := count*policy.MaxLookupNames + 1; len(names) != want || !slices.IsSorted(names) {
		t.Fatalf("got %d names, want %d in order", len(names), want)
	}
	if got := (after.TotalAlloc - before.TotalAlloc) / uint64(len(names)); got > 500 {
		t.Errorf("allocated %d bytes for each name, want at most 500", got)
	}
}
