package story

import "testing"

func TestOnlyABlockedUnidentifiedClientNeedsAConfirmation(t *testing.T) {
	x := call{"10.0.1.250", "shop/db", dataPort}
	for _, c := range []struct {
		before, after answer
		want          bool
	}{{yes, no, true}, {unknown, unknown, true}, {yes, yes, false}, {no, no, false}} {
		got := mayBlock([]call{x}, map[call]verdict{x: {passes: c.before}}, map[call]verdict{x: {passes: c.after}})
		if got != c.want {
			t.Errorf("from %q to %q: got %t, want %t", c.before, c.after, got, c.want)
		}
	}
}
