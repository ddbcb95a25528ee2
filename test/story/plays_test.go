package story

import (
	"strings"
	"testing"
)

func TestOnlyTimingRefutesADifference(t *testing.T) {
	// playsOf returns one play of status for each of some JSON values.
	playsOf := func(values string) (list [][]outcome) {
		for v := range strings.FieldsSeq(values) {
			list = append(list, printing("status", `{"a":`+v+`}`))
		}
		return list
	}

	for _, c := range []struct {
		name, previous, current string
		persists                bool
	}{
		{"a later play agrees", `1 1 1`, `2 2 1`, false},
		{"both releases have both values", `1 2 1`, `2 1 2`, false},
		{"the previous release rarely has the value", `1 1 1 1 2`, `2 2 2`, false},
		{"each release has an element once", `[] [1]`, `[1] []`, false},
		{"each play has other elements", `["a","b"] ["a","c"] ["b","d"]`, `["c","d"]`, false},
		{"a hash of a time", `"a1" "b2" "c3"`, `"d4" "e5" "f6"`, false},

		{"the same values", `1 1 1`, `2 2 2`, true},
		{"only this release varies", `"a1" "a1" "a1"`, `"d4" "e5" "f6"`, true},
		{"a value that the previous release never has", `"db" "mq" "db"`, `"ci" "ci" "ci"`, true},
		{"a value that varies is missing", `"db" "mq" "ci"`, `null null null`, true},
		{"an element that varies is missing", `["db"] ["mq"] ["ci"]`, `[] [] []`, true},
		{"a hash has become constant", `"a1" "b2" "c3"`, `"d4" "d4" "d4"`, true},
		{"a hash has another length", `"a1" "b2" "c3"`, `"d44" "e55" "f66"`, true},
		{"too few plays of a hash", `"a1" "b2"`, `"d4" "e5"`, true},
		{"numbers that never agree", `1 2 3`, `4 5 6`, true},
	} {
		p := plays{previous: playsOf(c.previous), current: playsOf(c.current)}
		first := compare(p.previous[0], p.current[0], nil).unlisted
		if got := p.persisting(first); len(first) == 0 || (len(got) > 0) != c.persists {
			t.Errorf("%s: of the differences %v, got %v, want some: %t", c.name, first, got, c.persists)
		}
	}
}

func TestAPlayRefutesOnlyWhatItCompares(t *testing.T) {
	play := func(first, second string) []outcome {
		return append(printing("undo", first), printing("status", second)...)
	}
	previous, current := play(`{"a":1}`, `{"b":1}`), play(`{"a":1}`, `{"b":2}`)
	leaving := func(x aftermath) []*correction {
		return []*correction{{leaves: x, explains: func(d difference) bool { return d.in("undo") }}}
	}

	for name, p := range map[string]plays{
		"the play ends early":              {previous: [][]outcome{previous, previous[:1]}},
		"a correction ends the comparison": {previous: [][]outcome{previous, play(`{"a":2}`, `{"b":1}`)}, allowed: leaving(otherVerdicts)},
		"a correction excuses the JSON":    {previous: [][]outcome{previous, play(`{"a":2}`, `{"b":1}`)}, allowed: leaving(otherPolicies)},
	} {
		p.current = [][]outcome{current}
		if got := p.persisting(compare(previous, current, p.allowed).unlisted); len(got) != 1 {
			t.Errorf("%s: got the differences %v, want one", name, got)
		}
	}
}
