package live

import (
	"bytes"
	"testing"
)

func TestNodeLife(t *testing.T) {
	restore := func(kind Kind, text string) *Object {
		o, err := Restore(kind, []byte(text), nil)
		if err == nil {
			o, err = Restore(kind, o.Data, nil) // as from the cache
		}
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	const plain, deleted = `{"metadata": {"uid": "a"}}`, `{"metadata": {"uid": "a", "deletionTimestamp": "2026-01-02T03:04:05Z"}}`
	first := restore(Nodes, plain)
	for text, want := range map[string]struct{ otherMachine, leaving bool }{
		deleted:                      {leaving: true},
		`{"metadata": {"uid": "b"}}`: {otherMachine: true},
		`{"metadata": {"uid": "a"}, "status": {"nodeInfo": {"machineID": "1"}}}`:              {otherMachine: true},
		`{"metadata": {"uid": "a"}, "status": {"nodeInfo": {"bootID": "1"}}}`:                 {otherMachine: true},
		`{"metadata": {"uid": "a"}, "spec": {"taints": [{"key": "karpenter.sh/disrupted"}]}}`: {leaving: true},
		`{"metadata": {"uid": "a"}, "spec": {"taints": [{"key": "dedicated"}]}}`:              {},
	} {
		o := restore(Nodes, text)
		changed := !bytes.Equal(o.Data, first.Data)
		if (o.Machine != first.Machine) != want.otherMachine || o.Leaving != want.leaving || changed != (want.otherMachine || want.leaving) {
			t.Errorf("%s: got machine %q, leaving %t, changed %t; want %+v", text, o.Machine, o.Leaving, changed, want)
		}
	}
	if !bytes.Equal(restore(Pods, plain).Data, restore(Pods, deleted).Data) {
		t.Error("the deletion timestamp of a pod counts as an update")
	}
}
