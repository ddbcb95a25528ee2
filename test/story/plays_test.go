package story

import (
	"slices"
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

// exitingWith returns one play of status for each of some exit codes.
func exitingWith(codes ...int) (list [][]outcome) {
	for _, code := range codes {
		list = append(list, []outcome{inKubernetes("status", code, "", "enforce")})
	}
	return list
}

// inModes returns a play with one step for each mode of shop/db.
func inModes(modes ...string) (play []outcome) {
	for _, mode := range modes {
		play = append(play, inKubernetes("status", 0, "", mode))
	}
	return play
}

// persistingPlaces returns the places of the differences that some plays leave.
func persistingPlaces(p plays) string {
	return strings.Join(namesOf(p.persisting(compare(p.previous[0], p.current[0], nil).unlisted), difference.place), "; ")
}

func TestMostPlaysHaveToKeepExitCodesAndTheMatrix(t *testing.T) {
	const code, mode = "step 1 (status): exit code", "step 1 (status): mode shop/db"
	enforced, open := inModes("enforce"), inModes("alert")

	for _, c := range []struct {
		name              string
		previous, current [][]outcome
		want              string
	}{
		{"only the last play agrees", exitingWith(0, 0, 0, 0, 0), exitingWith(1, 1, 0), code},
		{"only the second play agrees", exitingWith(0, 0, 0, 0, 0), exitingWith(1, 0, 1), code},
		{"a third play has to decide", exitingWith(0, 0), exitingWith(1, 0), code},
		{"most plays lose a mode", [][]outcome{enforced, enforced}, [][]outcome{open, open, enforced}, mode},
		{"most plays agree", exitingWith(0, 0, 0), exitingWith(1, 0, 0), ""},
		{"the previous release has the code too", exitingWith(0, 0, 0, 0, 1), exitingWith(1, 1, 1), ""},
	} {
		if got := persistingPlaces(plays{previous: c.previous, current: c.current}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAnotherDifferenceIsNoAgreement(t *testing.T) {
	const place = "step 1 (status): .list[].a"
	status := func(stdout string) []outcome { return printing("status", stdout) }
	previous, current := status(`{"list":[{"a":1}]}`), status(`{"list":[{"a":2}]}`)
	otherCommand := printing("alerts", "[]")
	otherCommand[0].step = "status"
	failed, empty := exitingWith(exitError)[0], status(`{"list":[]}`)

	for name, p := range map[string]plays{
		"the command fails":                         {current: [][]outcome{failed}},
		"the command fails in the previous release": {previous: [][]outcome{failed}},
		"another command runs":                      {current: [][]outcome{otherCommand}},
		"the list is absent":                        {current: [][]outcome{status(`{}`)}},
		"the element is absent":                     {current: [][]outcome{empty}},
		"the previous release lacks the element":    {previous: [][]outcome{empty}},
	} {
		p.previous, p.current = slices.Insert(p.previous, 0, previous), slices.Insert(p.current, 0, current)
		if got := persistingPlaces(p); got != place {
			t.Errorf("%s: got %q, want %q", name, got, place)
		}
	}

	early := inModes("alert", "alert")
	p := plays{previous: [][]outcome{inModes("enforce", "enforce")}, current: [][]outcome{inModes("enforce", "alert"), early, early}}
	if got, want := persistingPlaces(p), "step 2 (status): mode shop/db"; got != want {
		t.Errorf("a mode is lost a step earlier: got %q, want %q", got, want)
	}
}

func TestAMishapHidesNoLaterStep(t *testing.T) {
	play := func(last string) []outcome {
		return slices.Concat(printing("undo", "{}"), printing("status", "{}"), printing("status", `{"a":`+last+`}`))
	}
	good, bad := play("1"), play("2")
	mishap := difference{number: 2, step: "status", subject: ofMishap, got: "timeout"}

	for _, c := range []struct {
		name  string
		again [][]outcome
		want  string
	}{
		{"the next play agrees", [][]outcome{good}, ""},
		{"a later step differs", [][]outcome{bad, bad}, "step 3 (status): .a"},
		{"a later step differs once", [][]outcome{bad, good}, ""},
		{"no play reaches the end", [][]outcome{good[:2], good[:2]}, mishap.place()},
	} {
		p := plays{previous: [][]outcome{good}, current: append([][]outcome{good[:1]}, c.again...)}
		if got := strings.Join(namesOf(p.persisting([]difference{mishap}), difference.place), "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestEachExcusedDifferenceIsRecorded(t *testing.T) {
	play := func(a, b int, c string) []outcome {
		return printing("status", string(toJSON(object{"a": a, "b": b, "c": c})))
	}
	p := plays{
		previous: [][]outcome{play(1, 1, "a1"), play(2, 1, "b2"), play(1, 1, "c3")},
		current:  [][]outcome{play(2, 2, "d4"), play(2, 2, "e5"), play(2, 1, "f6")},
	}
	want := []string{
		"due to timing (the previous release has it too): step 1 (status): .a: got 2, want 1",
		"due to timing (only in this release, 1 of 3 plays agree): step 1 (status): .b: got 2, want 1",
		`due to timing (new in each play): step 1 (status): .c: got "d4", want "a1"`,
	}
	if left := p.persisting(compare(p.previous[0], p.current[0], nil).unlisted); len(left) > 0 || !slices.Equal(p.excused, want) {
		t.Errorf("got the differences %v and the excuses %q, want only %q", left, p.excused, want)
	}
}
