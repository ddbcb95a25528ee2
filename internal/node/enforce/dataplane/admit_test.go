package dataplane

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Docker moves an interface into a container before it gives it its name, so it may be discovered under another.
func TestMergeRenamedInterface(t *testing.T) {
	first := store.Interface{Name: "eth0", HostIndex: 7}
	announced := store.Interface{Name: "eth1", HostIndex: 9}
	early := store.Interface{Name: "veth1a2b", HostIndex: 9, Found: true}
	other := store.Interface{Name: "veth3c4d", HostIndex: 11, Found: true}
	replaced := store.Interface{Name: "eth1", HostIndex: 8}
	for name, tt := range map[string]struct{ before, want []store.Interface }{
		"renamed":                {[]store.Interface{first, early}, []store.Interface{first, announced}},
		"renamed to a used name": {[]store.Interface{first, replaced, early}, []store.Interface{first, announced}},
		"another link":           {[]store.Interface{first, other}, []store.Interface{first, other, announced}},
	} {
		w := &workload{record: store.Workload{Interfaces: tt.before}}
		got, changed := w.merged(store.Workload{Interfaces: []store.Interface{announced}})
		if diff := cmp.Diff(tt.want, got.Interfaces); diff != "" || !changed {
			t.Errorf("%s: changed %v: %s", name, changed, diff)
		}
	}
}
