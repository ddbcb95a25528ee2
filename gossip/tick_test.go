package gossip

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// An idle node stops polling for broadcasts, with or without a label and encryption. It resumes when it has something
// to send, and other nodes consider it alive throughout.
func TestTicksRest(t *testing.T) {
	for _, c := range []struct {
		name, label string
		keys        [][]byte
	}{{"in the clear", "", nil}, {"labelled", "shop", nil}, {"encrypted", "shop", [][]byte{secret(1)}}} {
		t.Run(c.name, func(t *testing.T) {
			a := startNode(t, "a", c.label, c.keys)
			b := startNode(t, "b", c.label, c.keys, a.address())
			rest := func() bool {
				stacks := make([]byte, 1<<20)
				return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("gossip.(*ticks).sleep(")) == 2
			}
			wait.Until(t, "both nodes know each other and rest", func() (any, bool) {
				return []any{a.Members(), b.Members()}, len(a.Members()) == 2 && len(b.Members()) == 2 && rest()
			})
			if _, err := a.State.Set("policy", "p", []byte("x")); err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "b hears of a policy", func() (any, bool) {
				_, ok := b.State.Get("policy", "p")
				return b.State.List("policy"), ok
			})
			wait.Until(t, "both nodes rest again", func() (any, bool) { return "a node that is awake", rest() })
		})
	}
}
