package patch

import "testing"

func TestAllowAtOpenEndsNeedsNoSignature(t *testing.T) {
	for signed, edits := range map[bool]int{false: 2, true: 0} {
		source, r := sourceOf(t, cluster()), request(t, "allow shop/web shop/db 5432")
		source.Signed = signed
		b, err := New(source, &r)
		if err != nil {
			t.Fatal(err)
		}
		if p, err := b.Finish(); err != nil || len(p.Edits) != edits || len(p.Edges) != 1 {
			t.Errorf("signed %t: got %d edits, the decisions %v and error %v; want %d edits and one decision", signed, len(p.Edits), p.Edges, err, edits)
		}
	}
}
