package procinfo

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

func TestSidecarName(t *testing.T) {
	records := map[string]runtimes.Description{"owner": {Name: "feed-gate-1"}, "guest": {Name: "feed-app-1"}, "pod": {Name: "shop/web-1"}}
	describe := func(id string) runtimes.Description { return records[id] }
	for id, want := range map[string]string{"owner": "", "guest": "feed-app-1", "pod": "", "": ""} {
		if got := sidecarName(id, "owner", describe); got != want {
			t.Errorf("container %q: got %q, want %q", id, got, want)
		}
	}
}
