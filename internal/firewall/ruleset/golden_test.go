package ruleset_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

var update = flag.Bool("update", false, "rewrite testdata/*.nft with the output of Compile")

func goldenFile(name string, t *nft.Table) string {
	switch {
	case strings.HasSuffix(t.Name, ruleset.MachineSuffix):
		name += ruleset.MachineSuffix
	case t.Chain(ruleset.LinkLocalChain) != nil:
		name += "-link-local"
	case ruleset.IsGuardTable(t):
		name += "-guard"
	}
	return filepath.Join("testdata", name+".nft")
}

func TestGoldenText(t *testing.T) {
	for _, g := range rulesettest.Goldens {
		for _, table := range ruleset.Compile(g.Spec).Tables {
			file := goldenFile(g.Name, table)
			if *update {
				if err := os.WriteFile(file, []byte(table.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), table.String()); diff != "" {
				t.Errorf("%s (- file, + compiled; go test -run Golden -update rewrites it):\n%s", file, diff)
			}
		}
	}
}

// tracking lists the expressions that enable connection tracking in a namespace as soon as a rule with them is loaded
// (nf_ct_netns_get in net/netfilter/nft_*.c).
var tracking = []string{"ct", "connlimit", "ct_helper", "flow_offload", "nat", "masq", "redir", "synproxy", "notrack", "match", "socket", "tproxy"}

// TestNoTrackingExpression checks that no ruleset enables connection tracking or writes the packet mark, which service
// meshes use.
func TestNoTrackingExpression(t *testing.T) {
	for _, g := range rulesettest.Goldens {
		for _, table := range ruleset.Compile(g.Spec).Tables {
			for _, c := range table.Chains {
				for _, r := range c.Rules {
					canon := string(new(nft.CanonScratch).Canonical(r.Wire))
					for _, name := range tracking {
						if strings.HasPrefix(canon, name+"[") || strings.Contains(canon, "]"+name+"[") {
							t.Errorf("%s: table %s: chain %s: %q has expression %s", g.Name, table.Name, c.Name, r.Text, name)
						}
					}
					if strings.Contains(r.Text, "mark") {
						t.Errorf("%s: table %s: chain %s: %q touches the mark", g.Name, table.Name, c.Name, r.Text)
					}
				}
			}
		}
	}
}
