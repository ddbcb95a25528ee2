package flow

import (
	"testing"
	"time"
)

func TestDecisionWithout(t *testing.T) {
	at := time.Unix(1_800_000_000, 0)
	allow := Decision{Accepted: true, At: at, Change: "allow"}
	deny := Decision{At: at.Add(time.Hour), Change: "deny"}.Replacing(allow)
	twice := Decision{Accepted: true, At: at, Change: "allow", Earlier: &allow} // as earlier releases stored it
	if got, _ := twice.Without("allow", at); got.Accepted {
		t.Errorf("got %+v, want no decision", got)
	}

	for _, tt := range []struct {
		undone []string
		want   string // the change whose decision remains
	}{
		{[]string{"other"}, "deny"},
		{[]string{"deny"}, "allow"},
		{[]string{"allow"}, "deny"},
		{[]string{"deny", "allow"}, ""},
		{[]string{"allow", "deny"}, ""},
	} {
		got := deny
		for _, change := range tt.undone {
			next, found := got.Without(change, at) // this clock is behind
			if wins := next.Modified().After(got.Modified()); wins != found {
				t.Errorf("without %s: got %+v, want it to replace %+v: %v", change, next, got, found)
			}
			got = next
		}
		if got.Change != tt.want || got.At.IsZero() != (tt.want == "") {
			t.Errorf("without %v: got %+v, want the decision of %q", tt.undone, got, tt.want)
		}
	}
}
