//go:build !race

package firewall

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
)

// TestGoldenInKernel applies each golden spec over netlink, and checks that nft lists the text of the golden file.
func TestGoldenInKernel(t *testing.T) {
	t.Parallel()
	for _, g := range rulesettest.Goldens {
		t.Run(g.Name, func(t *testing.T) {
			node, inside := kerneltest.Namespace(t), kerneltest.Namespace(t)
			kerneltest.Run(t, "ip", "-n", filepath.Base(node), "link", "add", "host0", "type", "veth", "peer", "name", "eth0", "netns", filepath.Base(inside))
			ns := testOpen(t, Config{NetNS: inside, Node: node, Interfaces: g.Spec.Interfaces})
			rs := Compile(g.Spec)
			if _, err := ns.Apply(rs); err != nil {
				t.Fatal(err)
			}
			for _, table := range Loadable(rs).Tables {
				where := inside
				if table.Place == AtNode {
					where = node
				}
				got := kerneltest.In(t, where, "nft", "-s", "list", "table", table.Family.String(), table.Name)
				want := kerneltest.Respell(t, table.String())
				if strings.Contains(got, opaqueQueue) {
					want = queueStatement.ReplaceAllString(want, opaqueQueue)
				}
				if diff := cmp.Diff(unordered(want), unordered(got)); diff != "" {
					t.Errorf("table %s (- ours, + nft):\n%s", table.Name, diff)
				}
			}
			if err := ns.Check(); err != nil {
				t.Error(err)
			}
			if n, err := ns.Apply(Compile(g.Spec)); err != nil || n != 0 {
				t.Errorf("second Apply: %d changes, error %v; want nothing to do", n, err)
			}
		})
	}
}
