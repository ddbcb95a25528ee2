package story

import "testing"

func TestOnlyAnAnnouncedDenyRuleKeepsACallOut(t *testing.T) {
	allows, denies, isolates := object{"verdict": "allow", "rule": "a"}, object{"verdict": "deny", "rule": "b"}, object{"verdict": "deny"}
	for name, c := range map[string]struct {
		egress, ingress object
		want            bool
	}{
		"the announced end denies":  {denies, allows, true},
		"only the other end denies": {allows, denies, false},
		"both ends deny":            {denies, denies, false},
		"no rule denies":            {isolates, allows, false},
	} {
		why := decodeAs[explanation](object{"egress": c.egress, "ingress": c.ingress})
		if got := why.isKeptOut(func(direction string) bool { return direction == "egress" }); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
