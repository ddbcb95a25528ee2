package firewall

import (
	"regexp"
	"sort"
	"strings"
	"testing"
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

func testOpen(t testing.TB, cfg Config) *Namespace {
	t.Helper()
	ns, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ns.Close() })
	return ns
}
