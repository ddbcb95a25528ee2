package policyhistory

import "testing"

func TestSameVersion(t *testing.T) {
	const text = "{metadata: {name: db}, spec: {priority: 5}}"
	for other, want := range map[string]bool{
		"spec:\n  priority: 5\nmetadata:\n  name: db\n":                                         true,
		"{metadata: {name: db, annotations: {" + ChangeCause + ": undo}}, spec: {priority: 5}}": true,
		"{metadata: {name: db, annotations: {team: a}}, spec: {priority: 5}}":                   false,
		"{metadata: {name: db, labels: {team: a}}, spec: {priority: 5}}":                        false,
		"{metadata: {name: db}, spec: {priority: 6}}":                                           false,
		"{": false,
		"":  false,
	} {
		if got := SameVersion(text, other); got != want {
			t.Errorf("%q: got %v, want %v", other, got, want)
		}
	}
}
