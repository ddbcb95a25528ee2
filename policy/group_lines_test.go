package policy

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

const groupHead = "apiVersion: bulkhead.dev/v1alpha1\nkind: AddressGroup\nmetadata: {name: feed}\n"

var groupTexts = []struct {
	name   string
	text   string
	direct bool
}{
	{"plain", groupHead + "spec:\n  cidrs:\n  - 192.0.2.0/25\n  - 192.0.2.129/32\n  - ::/127\n  - 2001:db8::/48\n", true},
	{"no final newline", groupHead + "spec:\n  cidrs:\n    - 192.0.2.0/25\n    - 192.0.2.129/32", true},
	{"CRLF", strings.ReplaceAll(groupHead+"spec:\n  cidrs:\n  - 192.0.2.0/25\n  - 192.0.2.129/32\n", "\n", "\r\n"), true},
	{"quotes and comments", groupHead + "spec:\n  cidrs:\n  - \"192.0.2.0/25\"  # one\n  - '192.0.2.129/32'\n  # more\n" +
		"  -   198.51.100.0/24\n  - 203.0.113.0/25 # é\n  - 203.0.113.128/26\n  - 203.0.113.192/26\n", true},
	{"the spec comes first", "# a feed\nspec:\n  cidrs:\n  - 192.0.2.0/25\n  - 192.0.2.129/32\n" + groupHead, true},
	{"an invalid CIDR", groupHead + "spec:\n  cidrs:\n  - 192.0.2.0/25\n  - 192.0.2.129/33\n  - 198.51.100.0/24\n", false},
	{"a continued item", groupHead + "spec:\n  cidrs:\n  - 192.0.2.0/25\n  - 192.0.2.129/32\n    - 198.51.100.0/24\n", false},
	{"an unknown field", groupHead + "spec:\n  cidrs:\n  - 192.0.2.0/25\n  - 192.0.2.129/32\n  other: 1\n", false},
	{"a run in a string", "apiVersion: bulkhead.dev/v1alpha1\nkind: AddressGroup\nmetadata:\n name: feed\n annotations:\n  former: |\n" +
		"    - 198.51.100.0/24\n    - 192.0.2.0/25\nspec:\n  cidrs:\n    - 192.0.2.0/25\n", false},
	{"a run in the status", groupHead + "spec: {cidrs: []}\nstatus:\n- 192.0.2.0/25\n- 192.0.2.129/32\n", false},
	{"a line separator", groupHead + "# \u2028\nspec:\n  cidrs:\n  - 192.0.2.0/25\n  - 192.0.2.129/32\n", false},
	{"too many", groupHead + "spec:\n  cidrs:\n" + strings.Repeat("  - 192.0.2.0/25\n", maxGroupCIDRs+1), false},
}

// readDirectly reports whether largeGroup accepts a document. If so, the result must be that of the YAML parser.
func readDirectly(t *testing.T, d manifest.Document) bool {
	direct := file{name: "feed.yaml", seen: map[policySlot]string{}}
	if !direct.largeGroup(&document{Document: d}) {
		return false
	}
	parsed := file{name: "feed.yaml", seen: map[policySlot]string{}}
	parsed.wholeDocument(&document{Document: d})
	if err := parsed.errors(); err != nil {
		t.Fatalf("accepted a document that the parser rejects: %v", err)
	}
	if !reflect.DeepEqual(direct.policies, parsed.policies) {
		t.Fatalf("got  %+v\nwant %+v", direct.policies, parsed.policies)
	}
	return true
}

func TestGroupLinesAgreeWithParser(t *testing.T) {
	for _, c := range groupTexts {
		t.Run(c.name, func(t *testing.T) {
			if got := readDirectly(t, manifest.Document{Text: []byte(c.text), Line: 7}); got != c.direct {
				t.Errorf("read directly: %v, want %v", got, c.direct)
			}
		})
	}
}

func TestLargeGroupErrorsKeepTheirLines(t *testing.T) {
	var items strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&items, "  - 2001:db8:%x::/48\n", i)
	}
	group := groupHead + "spec:\n  cidrs:\n" + items.String()
	for text, want := range map[string]string{
		group + "  - 192.0.2.1\n" + items.String(): `feed.yaml:1006:5: CIDR "192.0.2.1": no '/'`,
		group + "---\n" + group:                    "feed.yaml:1009:18: AddressGroup",
	} {
		if _, err := Parse("feed.yaml", []byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func FuzzGroupLines(f *testing.F) {
	for _, c := range groupTexts {
		if len(c.text) < minRunText {
			f.Add([]byte(c.text))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, _ := manifest.Text("feed.yaml", data) // nil if it is not text
		for _, d := range manifest.Split(text) {
			readDirectly(t, d)
		}
	})
}
