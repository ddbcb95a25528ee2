package servicegraph

import "testing"

func TestIncompleteNamespaces(t *testing.T) {
	for _, all := range []bool{false, true} {
		sent := Heartbeat{Incomplete: all}
		sent.AddIncomplete("shop")
		sent.AddIncomplete("blog")
		got := HeartbeatOf(sent.Lease("kube-system/bulkhead"))
		if !got.IsIncomplete("shop") || !got.IsIncomplete("blog") || got.IsIncomplete("ops") != all {
			t.Errorf("got %+v, want shop and blog to be incomplete, and others: %t", got, all)
		}
		if !got.Incomplete {
			t.Error("a plugin that knows no namespaces would see no gap")
		}
	}
}
