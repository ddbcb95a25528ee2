package manifest

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// commas counts as 20,000 values, and is quick to parse.
var commas = strings.Repeat(",", 20_000)

func TestBatchesKeepItemsAndLines(t *testing.T) {
	const items = 60
	for name, form := range map[string]struct{ opening, item, between, closing string }{
		"kubectl":  {"---\napiVersion: v1\nitems:\n", "- id: %d\n  pad: |\n    - %s\n", "\n# a comment\n", "kind: PodList\nmetadata:\n  a: b\n"},
		"indented": {"kind: 'PodList' # all\r\napiVersion: v1\r\nitems:\r\n", "  - id: %d\r\n    pad:\r\n    - '%s'\r\n", "", ""},
		"JSON":     {"{\n\"apiVersion\": \"v1\",\n\"items\": [\n", `{"id": %d, "pad": "\"]}%s"}`, ",\n", "],\n\"kind\": \"PodList\"}\n"},
		"one line": {`{"kind":"PodList","apiVersion":"v1","items":[`, `{"id":%d,"pad":"%s"}`, ",", "]}"},
		"sequence": {"", "- id: %d\n  pad: '%s'\n", "", ""},
		"array":    {"[", `{"id":%d,"pad":"%s"}`, ",\n", "]"},
	} {
		text := form.opening
		var lines []int
		for i := range items {
			if i > 0 {
				text += form.between
			}
			lines = append(lines, 1+strings.Count(text, "\n"))
			text += fmt.Sprintf(form.item, i, commas)
		}

		read := 0
		for d := range Batches([]byte(text + form.closing)) {
			root, err := d.Root()
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if root.Kind == yaml.MappingNode {
				if kind, version := Value(root, "kind").Value, Value(root, "apiVersion").Value; kind != "PodList" || version != "v1" {
					t.Errorf("%s: got %s of %s, want PodList of v1", name, kind, version)
				}
				root = Value(root, "items")
			}
			for _, item := range root.Content {
				if id, line := Value(item, "id").Value, d.Line+item.Line-1; id != strconv.Itoa(read) || line != lines[read] {
					t.Fatalf("%s: got item %s in line %d, want item %d in line %d", name, id, line, read, lines[read])
				}
				read++
			}
		}
		if read != items {
			t.Errorf("%s: got %d items, want %d", name, read, items)
		}
	}
}

func TestBudgetCountsPolicies(t *testing.T) {
	want := map[Type]int{{"a.example/v1", "Policy"}: 2}
	for name, text := range map[string]string{
		"documents":  "apiVersion: a.example/v1\nkind: Policy\n---\nkind: Pod\n---\n{kind: 'Policy', apiVersion: a.example/v1}\n",
		"list":       "apiVersion: v1\nitems:\n- kind: Pod\n" + strings.Repeat("- apiVersion: a.example/v1\n  kind: Policy\n", 2) + "kind: List\n",
		"typed list": `{"kind": "PolicyList", "apiVersion": "a.example/v1", "items": [{}, {"owner": {"kind": "Job"}}]}`,
	} {
		var b Budget
		if err := b.Add("a.yaml", []byte(text)); err != nil || !maps.Equal(b.Policies, want) {
			t.Errorf("%s: got %v, %v; want %v", name, b.Policies, err, want)
		}
	}
}

func FuzzOutline(f *testing.F) {
	f.Add("kind: List\nitems:\n- a\n-\n")
	f.Add(`{"kind": "List", "items": [{"a": "\""}, 1]}`)
	f.Fuzz(func(t *testing.T, text string) {
		outline := outlineYAML
		if looksLikeJSON([]byte(text)) {
			outline = outlineJSON
		}
		l := outline([]byte(text))
		for i := 0; l != nil && i < len(l.items); i++ {
			if s := l.items[i]; s.start >= s.end || s.end > len(text) || i > 0 && s.start < l.items[i-1].end {
				t.Fatalf("got the items %v, want them in order within %d bytes", l.items, len(text))
			}
		}
	})
}
