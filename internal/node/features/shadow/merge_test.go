package shadow

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestMergeCounts(t *testing.T) {
	ref := store.PolicyRef{Key: policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "db"}, Shadow: true}
	key, db := ref.StoreKey(), []identity.Service{{Namespace: "shop", Name: "db"}}
	for _, order := range [][]string{{"a", "b", "idle", "behind"}, {"behind", "idle", "b", "a"}} {
		report := func(since int64, denied uint64, selected []identity.Service) map[string]*use {
			return map[string]*use{key: {Selected: selected, Evidence: &store.Evidence{Since: time.Unix(since, 0), Denied: denied, Edges: []store.ShadowEdge{{Count: denied}}}}}
		}
		nodes := map[string]nodeCounts{
			"a":      {Same: true, Workloads: 1, Used: report(10, 1, db)},
			"b":      {Texts: map[string]store.Hash{key: {1}, "local file": {3}}, Workloads: 1, Used: report(20, 2, db)},
			"idle":   {Same: true, Used: report(30, 0, nil)},
			"behind": {Texts: map[string]store.Hash{key: {2}}, Workloads: 1, Used: report(5, 100, db)},
		}
		c := &Counts{texts: map[string]store.Hash{key: {1}}, differ: map[string]difference{}, used: map[string]*use{},
			policies: &desired.Policies{ByRef: map[store.PolicyRef]desired.Policy{ref: {From: store.SourceKubernetes}}}}
		for _, node := range order {
			c.add(node, nodes[node])
		}
		if e := c.evidence(ref); e.Denied != 3 || len(e.Edges) != 1 || e.Edges[0].Count != 3 || e.Since.Unix() != 20 {
			t.Errorf("%v: %+v; want 3 denials on one edge, since the later node with a selected workload began", order, e)
		}
		if c.Active(ref).Nodes != 3 || !slices.Equal(c.uncounted(ref), []string{"behind"}) {
			t.Errorf("%v: active on %+v, not counted on %v", order, c.Active(ref), c.uncounted(ref))
		}
	}
}
