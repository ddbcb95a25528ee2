package store

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestWorkloadCopies: a copy that is damaged costs itself only, and is named.
func TestWorkloadCopies(t *testing.T) {
	c := WorkloadCopies(filepath.Join(t.TempDir(), "workloads"))
	if list, err := c.List(); len(list) != 0 || err != nil {
		t.Errorf("none yet: %v, %v", list, err)
	}
	good := Workload{ID: "../any text", Cookie: 7}
	for _, r := range []Workload{good, {ID: "gone", Cookie: 8}, {ID: "bad", Cookie: 9}} {
		if err := c.Put(r); err != nil {
			t.Fatal(err)
		}
	}
	c.Remove(8)
	if err := os.WriteFile(c.path(9), []byte(`{"id": "ba`), 0o600); err != nil {
		t.Fatal(err)
	}
	list, err := c.List()
	if diff := cmp.Diff(map[string]Workload{good.ID: good}, list); diff != "" || err == nil {
		t.Errorf("%v\n%s", err, diff)
	}
}
