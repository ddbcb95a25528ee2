package cluster

import (
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

func TestPositionListsOnlyWhatDiffers(t *testing.T) {
	among := func(nodes int) position {
		p := position{NodeStates: map[string][]uint64{}}
		for i := range nodes {
			p.NodeStates[fmt.Sprint("node", i)] = []uint64{1, 10}
		}
		return p
	}
	mine, other := among(1000), among(999)
	other.NodeStates["node7"] = []uint64{1, 13}

	for name, row := range map[string]struct {
		theirs        position
		hashes        rpc.Raw
		maxEntries    int
		behind, ahead uint64
	}{
		"equal":           {among(1000), mine.hashes(), 1, 0, 0},
		"two differences": {other, mine.hashes(), 50, 10, 3},
		"no state":        {among(0), mine.hashes(), 1, 10_000, 0},
		"earlier release": {other, nil, 999, 10, 3},
	} {
		response := row.theirs.responseTo(row.hashes)
		if got := len(response.NodeStates); got > row.maxEntries {
			t.Errorf("%s: %d entries, want at most %d", name, got, row.maxEntries)
		}
		if behind, ahead := mine.compare(response); behind != row.behind || ahead != row.ahead {
			t.Errorf("%s: %d behind and %d ahead, want %d and %d", name, behind, ahead, row.behind, row.ahead)
		}
	}
}
