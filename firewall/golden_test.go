package firewall

import (
	"path/filepath"
	"regexp"
	"sort"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
)

var elementsBlock = regexp.MustCompile(`elements = \{([^}]*)\}`)

// opaqueQueue is what a build of nft without libxtables prints for the NFQUEUE target, whatever its options are.
const opaqueQueue = `xt target "NFQUEUE"`

var queueStatement = regexp.MustCompile(`queue (flags bypass )?to \d+`)

// unordered normalizes nft output for comparison. It sorts the elements of each set, whose order and line breaks vary,
// and sorts sets and chains by name.
func unordered(nft string) string {
	nft = elementsBlock.ReplaceAllStringFunc(nft, func(m string) string {
		var list []string
		for _, e := range strings.Split(elementsBlock.FindStringSubmatch(m)[1], ",") {
			list = append(list, strings.TrimSpace(e))
		}
		sort.Strings(list)
		return "elements = { " + strings.Join(list, ", ") + " }"
	})
	nft = regexp.MustCompile(`(?m) # progname .*|^\tflags owner(,persist)?\n\n?`).ReplaceAllString(nft, "")
	// If the NFQUEUE target replaces the queue expression, nft prints it in iptables syntax, with warnings about an
	// unknown family.
	nft = regexp.MustCompile(`(?m)^# Warning: .*\n|libxtables: .*\n`).ReplaceAllString(nft, "")
	nft = strings.ReplaceAll(nft, "queue num 4711 bypass", "queue flags bypass to 4711")
	nft = strings.ReplaceAll(nft, "queue num 4712", "queue to 4712")
	blocks := strings.Split(strings.TrimSuffix(strings.TrimSpace(nft), "}"), "\n\n")
	head, first, _ := strings.Cut(blocks[0], "\n")
	blocks[0] = first
	for i := range blocks {
		blocks[i] = strings.Trim(blocks[i], "\n")
	}
	sort.Strings(blocks)
	return head + "\n" + strings.Join(blocks, "\n\n") + "\n}\n"
}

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

func testOpen(t testing.TB, cfg Config) *Namespace {
	t.Helper()
	ns, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ns.Close() })
	return ns
}
