package tracing

import (
	"bytes"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// TestOneTraceInCluster verifies that the writer and the receivers of a change export the same trace.
func TestOneTraceInCluster(t *testing.T) {
	said := []gossip.Record{{Class: desired.ClassPolicy, Key: "b", Time: 7, Node: "n"}, {Class: desired.ClassPolicy, Key: "a", Time: 7, Node: "n"}}
	writer, receiver := &desired.Plan{Records: said}, &desired.Plan{Records: []gossip.Record{said[1], said[0]}, Remote: true}
	a, b := newPolicyTrace(writer), newPolicyTrace(receiver)
	root, parent := a.root(writer)
	_, above := b.root(receiver)
	if a.id != b.id || parent != nil || !bytes.Equal(above, root) {
		t.Errorf("%x %x, %x %x %x", a.id, b.id, root, parent, above)
	}
	if a, b := newPolicyTrace(&desired.Plan{}), newPolicyTrace(&desired.Plan{}); a.id == b.id {
		t.Error("two changes are one trace")
	}
}
