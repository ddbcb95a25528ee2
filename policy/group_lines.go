package policy

import (
	"bytes"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// The YAML parser needs about 2 µs and 400 bytes for each item of a list, which made it most of the cost of changing a
// large AddressGroup. Lines that have nothing but a CIDR are therefore read directly. The parser still reads the rest
// of the document and the last line of each run, and so confirms that the lines are items of spec.cidrs.

// minRunText is the size in bytes from which a document is searched for runs of CIDRs.
const minRunText = 4096

// cidrRun is a series of consecutive lines that are list items with a CIDR, and have the same indentation.
type cidrRun struct {
	cidrs  []string
	indent int
	line   int // of the last item, in the shortened text
}

// largeGroup adds the document to f if it is a valid AddressGroup, and reports whether it did. It reports no errors:
// the caller then parses the whole text, which gives their positions.
func (f *file) largeGroup(d *document) bool {
	if !bytes.Contains(d.Text, []byte(KindAddressGroup)) {
		return false
	}
	text := string(d.Text)
	short, runs := shortenRuns(text)
	// The parser counts the three Unicode characters below as line breaks, so its line numbers would differ from those of the runs.
	if len(runs) == 0 || bytes.ContainsAny(short, "\u0085\u2028\u2029") {
		return false
	}
	root, err := manifest.Document{Text: short, Line: d.Line}.Root()
	if err != nil {
		return false
	}
	cidrs, ok := expandRuns(manifest.Value(manifest.Value(root, "spec"), "cidrs"), runs)
	if !ok || len(cidrs) > maxGroupCIDRs {
		return false
	}

	// Validate the shortened document in a separate file value, so that a failure leaves f unchanged.
	scratch := file{name: f.name, among: f.among, seen: map[policySlot]string{}}
	scratch.object(d, root, func() (string, error) { return text, nil })
	if len(scratch.bad) > 0 || len(scratch.policies) != 1 {
		return false
	}
	group := scratch.policies[0]
	slot := policySlot{group.Key(), group.Shadow}
	_, duplicate := f.seen[slot]
	if duplicate || group.Kind != KindAddressGroup || len(f.policies) >= maxPolicies {
		return false
	}

	group.Spec.CIDRs = cidrs
	f.visited += scratch.visited + len(cidrs)
	f.seen[slot] = group.Source
	f.policies = append(f.policies, group)
	return true
}

// shortenRuns returns the runs of a text, and the text with only the last line of each.
func shortenRuns(text string) (short []byte, runs []cidrRun) {
	lines := 0
	runStart := -1 // the offset in short of the previous line, if that belongs to a run
	// The runs are consecutive parts of one list.
	cidrs := make([]string, 0, min(strings.Count(text, "/"), maxGroupCIDRs))
	for line := range strings.Lines(text) {
		cidr, indent, isItem := cidrItem(line)
		switch {
		case !isItem:
			runStart = -1
			lines++
		case runStart >= 0 && runs[len(runs)-1].indent == indent:
			run := &runs[len(runs)-1]
			cidrs = append(cidrs, cidr)
			run.cidrs = cidrs[len(cidrs)-len(run.cidrs)-1:]
			short = short[:runStart]
		default:
			runStart = len(short)
			lines++
			cidrs = append(cidrs, cidr)
			runs = append(runs, cidrRun{cidrs: cidrs[len(cidrs)-1:], indent: indent, line: lines})
		}
		short = append(short, line...)
	}
	return short, runs
}

// cidrItem parses a line such as "  - 192.0.2.0/24". The CIDR may be quoted, and an ASCII comment may follow.
func cidrItem(line string) (cidr string, indent int, ok bool) {
	unindented := strings.TrimLeft(line, " ")
	item, ok := strings.CutPrefix(withoutLineEnd(unindented), "- ")
	if !ok {
		return "", 0, false
	}
	cidr, rest, hasRest := strings.Cut(item, " ")
	if hasRest && !isBlankOrComment(rest) {
		return "", 0, false
	}
	cidr = withoutQuotes(cidr)
	if !strings.Contains(cidr, "/") {
		return "", 0, false
	}
	_, err := parseCIDR(cidr)
	return cidr, len(line) - len(unindented), err == nil
}

func withoutLineEnd(line string) string {
	return strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
}

// isBlankOrComment reports whether the rest of a line has only spaces and an optional ASCII comment.
func isBlankOrComment(rest string) bool {
	rest = strings.TrimLeft(rest, " ")
	notPrintable := func(r rune) bool { return r < ' ' || r > '~' }
	return rest == "" || rest[0] == '#' && !strings.ContainsFunc(rest, notPrintable)
}

func withoutQuotes(s string) string {
	if len(s) < 2 || s[0] != s[len(s)-1] {
		return s
	}
	if s[0] == '"' || s[0] == '\'' {
		return s[1 : len(s)-1]
	}
	return s
}

// expandRuns returns the items of a list of the shortened text, with all CIDRs of its runs. It returns false unless
// every run is part of that list.
func expandRuns(list *yaml.Node, runs []cidrRun) (cidrs []string, ok bool) {
	if list == nil || list.Kind != yaml.SequenceNode || list.Anchor != "" {
		return nil, false
	}
	var parts [][]string
	for _, item := range list.Content {
		if item.Kind != yaml.ScalarNode {
			return nil, false
		}
		if len(runs) > 0 && runs[0].endsWith(item) {
			parts = append(parts, runs[0].cidrs)
			runs = runs[1:]
		} else {
			parts = append(parts, []string{item.Value})
		}
	}
	if len(parts) == 1 { // the usual case, which needs no copy
		return slices.Clip(parts[0]), len(runs) == 0
	}
	return slices.Concat(parts...), len(runs) == 0
}

// endsWith reports whether a node of the shortened text is the last item of the run.
func (r *cidrRun) endsWith(item *yaml.Node) bool {
	column := r.indent + len("- ") + 1
	return item.Line == r.line && item.Column == column && item.Value == r.cidrs[len(r.cidrs)-1]
}
