//go:build !race

package manifest

import (
	"strings"
	"testing"
)

func TestBudget(t *testing.T) {
	large := "a: '" + strings.Repeat(commas, 51) + "'\n"
	for _, tt := range []struct {
		file  string
		files int // the last one exceeds the limit
		want  string
	}{
		{"# " + strings.Repeat("a", 8<<20-2), 11, "a.yaml: more than 80 MiB with"},
		{"a: '" + strings.Repeat(commas, 49) + "'\n", 8, "more than 7000000 values with"},
		{strings.Repeat("---\na: b\n", 50_000), 3, "more than 100000 objects"},
		{`{"kind": "NetworkPolicy", "a": "` + strings.Repeat("a", 11<<20) + `"}`, 3, "more than 80 MiB, counting policies 3 times"},
		{"kind: List\nitems:\n" + strings.Repeat("- a: b\n", 50_000), 3, "more than 100000 objects"},
		{`{"kind": "NetworkPolicyList", "items": [{"a": "` + strings.Repeat("a", 11<<20) + `"}]}`, 3, "counting policies 3 times"},
		{"a: b\n---\n" + large, 1, "a.yaml:2:1: more than 1000000 values in one object"},
		{"kind: List\nitems:\n- a: b\n- " + large, 1, "a.yaml:4:1: more than 1000000 values in one object"},
		{"kind: Pod\nitems:\n" + strings.Repeat("- '"+commas+"'\n", 51), 1, "values in one object"},
	} {
		var b Budget
		text := []byte(tt.file)
		for n := 1; n <= tt.files; n++ {
			err := b.Add("a.yaml", text)
			if n < tt.files && err != nil || n == tt.files && (err == nil || !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("file %d: got %v, want %q at file %d", n, err, tt.want, tt.files)
			}
		}
	}
}
