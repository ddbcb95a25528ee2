package audit

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/test/cluster"
)

// TestCopiedStateFolder puts an earlier copy over the state of a running host. Its policies must reach the kernel, and
// the history must report the service that this widened.
func TestCopiedStateFolder(t *testing.T) {
	t.Parallel()
	n, ctx := newNodes(t, 1, map[string]any{}), t.Context()
	state, backup := filepath.Join(n.Node("n1").Dir, "state"), t.TempDir()
	copyFolder := func(from, to string) {
		n.stopGracefully("n1")
		must(t, exec.Command("cp", "-a", from+"/.", to).Run())
		must(t, n.StartDaemon(ctx, "n1"))
	}
	copyFolder(state, backup)
	_, err := n.API("n1").Apply(ctx, api.ApplyRequest{Files: []api.File{{Name: "b.yaml", Data: cluster.Only("b", "b", "c")}}})
	must(t, err)
	n.call("c1", "b1", true)
	n.call("a1", "b1", false)

	copyFolder(backup, state)
	n.call("a1", "b1", true)
	n.call("c1", "b1", false)
	if problems, err := n.API("n1").CheckRules(ctx); err != nil || len(problems) > 0 {
		t.Errorf("the kernel differs from the restored policies: %v, %v", problems, err)
	}
	n.prints(`(?s)widening changes:.*from shop/a.*generation 1 was restored.*a backup was restored`, "exposure", "shop/b", "--since", "1h", "--details")
	n.prints(`other changes:\n.*\n\S+ +restore +n1 +NetworkPolicy shop/b changed`, "policy", "history")
}
