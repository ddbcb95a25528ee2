package story

import (
	"fmt"
	"slices"
	"strings"
)

// Some results depend on timing, such as whether a daemon reads its counters before or after a change. They also vary between
// the plays of one release. A difference is therefore between the releases only if no play of this release agrees with any
// play of the previous one. An exit code or a cell of the matrix that the previous release never has must also be the exception.

// plays has the outcomes of one story in several plays of each release.
type plays struct {
	previous, current [][]outcome
	allowed           []*correction
	excused           []string // each difference that timing explains, and why
}

// persisting returns those differences between the first plays of the releases that timing does not explain.
func (p *plays) persisting(list []difference) (out []difference) {
	byPlay := make([][]comparison, len(p.current))
	for k, current := range p.current {
		for _, previous := range p.previous {
			byPlay[k] = append(byPlay[k], compare(previous, current, p.allowed))
		}
	}

	for _, d := range p.pastMishap(list, byPlay) {
		if reason := p.excuse(d, byPlay); reason != "" {
			p.excuseAs(d, reason)
		} else {
			out = append(out, d)
		}
	}
	return out
}

func (p *plays) excuseAs(d difference, reason string) {
	p.excused = append(p.excused, fmt.Sprintf("due to timing (%s): %v", reason, d))
}

// pastMishap replaces a mishap with the differences in the remaining steps, once a play has reached the end of the story.
func (p *plays) pastMishap(list []difference, byPlay [][]comparison) []difference {
	at := slices.IndexFunc(list, func(d difference) bool { return d.subject == ofMishap })
	if at < 0 {
		return list
	}
	for k, comparisons := range byPlay {
		for _, c := range comparisons {
			if !c.covers(list[at]) || !c.diverged && c.steps < len(p.previous[0]) {
				continue
			}
			p.excuseAs(list[at], "another play reaches the end")
			later := filter(c.unlisted, func(d difference) bool { return d.number >= list[at].number })
			for i := range later {
				later[i].play = k
			}
			return slices.Concat(list[:at], later, list[at+1:])
		}
	}
	return list
}

// excuse returns why a difference is due to timing, or nothing.
func (p *plays) excuse(d difference, byPlay [][]comparison) string {
	if d.subject == ofMishap {
		return ""
	}

	agreeing := 0
	for k, comparisons := range byPlay {
		if !slices.ContainsFunc(comparisons, func(c comparison) bool { return c.refutes(d, k == d.play) }) {
			continue
		}
		if k == d.play {
			return "the previous release has it too"
		}
		agreeing++
	}

	needsMajority := slices.Contains([]string{ofExitCode, ofVerdict, ofMode, ofPackets}, d.subject)
	switch {
	case 2*agreeing > len(byPlay) || agreeing > 0 && !needsMajority:
		return fmt.Sprintf("only in this release, %d of %d plays agree", agreeing, len(byPlay))
	case p.isNewInEachPlay(d):
		return "new in each play"
	}
	return ""
}

// refutes reports whether a comparison of other plays has reached the place of a difference, and does not have it. If it has
// the same play of this release, it has to object to the same value.
func (c comparison) refutes(d difference, isSamePlay bool) bool {
	recurs := func(again difference) bool {
		isSameValue := !isSamePlay || string(toJSON(again.got)) == string(toJSON(d.got))
		return d.isAtPlaceOf(again) && isSameValue || again.hides(d)
	}
	return c.covers(d) && !slices.ContainsFunc(c.unlisted, recurs) && !slices.ContainsFunc(c.lasting, d.isAtPlaceOf)
}

// hides reports whether a difference keeps a comparison from looking at the place of another one.
func (d difference) hides(other difference) bool {
	switch {
	case d.number != other.number:
		return false
	case d.subject == ofCommands:
		return other.isOfJSON() || other.subject == ofExitCode
	case !other.isOfJSON() || !d.in(other.previous.verb):
		return false
	}
	return d.subject == ofExitCode || strings.HasPrefix(other.subject, d.subject+".") || strings.HasPrefix(other.subject, d.subject+"[]")
}

// minUniquePlays is the number of plays that shows that a value is new in each one, and does not just have two variants.
const minUniquePlays = 3

// isNewInEachPlay reports whether a value is a word that no release repeats, such as the hash of a text with a time. Such words
// only have to keep their length.
func (p *plays) isNewInEachPlay(d difference) bool {
	n := min(len(p.previous), len(p.current))
	if !d.isOfJSON() || n < minUniquePlays {
		return false
	}

	var words []string
	for i := range n {
		c := compare(p.previous[i], p.current[i], p.allowed)
		want, got := find(c.unlisted, d.isAtPlaceOf).texts()
		if want == "" || len(got) != len(want) || strings.ContainsAny(want+got, " \n") {
			return false
		}
		words = append(words, withoutVaryingParts(want), withoutVaryingParts(got))
	}
	slices.Sort(words)
	return len(slices.Compact(words)) == 2*n
}
