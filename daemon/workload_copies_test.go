package daemon

import (
	"path/filepath"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// TestOtherBoot: after a reboot another namespace may have the cookie, and the path, of one from before.
func TestOtherBoot(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web := n.pod("web-1")
	d.add(web)
	count := func() int {
		t.Helper()
		list, err := d.client.Workloads(ctx)
		n.must(err)
		return len(list)
	}
	d.stop()
	d = n.start()
	if got := count(); got != 1 {
		t.Errorf("%d workloads after a restart, want 1", got)
	}
	d.stop()

	db, err := store.Open(filepath.Join(n.dir, "state"))
	n.must(err)
	list, err := db.Workloads()
	n.must(err)
	list[0].Boot = "01234567-89ab-cdef-0123-456789abcdef"
	n.must(db.PutWorkload(list[0]))
	n.must(db.Close())
	n.must(store.CopiesBeside(filepath.Join(n.dir, "api.sock")).Put(list[0]))
	d = n.start()
	if got := count(); got != 0 {
		t.Errorf("%d workloads of an earlier boot, want none", got)
	}
}
