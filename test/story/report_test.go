//go:build stories

package story

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A report sums up stories, and shows what they did not try.
type report struct {
	stories  int
	counts   counts
	met      map[[2]string]bool // the pairs of parts that were in one story
	failures counts             // by signature
	broken   counts             // by law
}

func newReport() *report {
	return &report{counts: counts{}, met: map[[2]string]bool{}, failures: counts{}, broken: counts{}}
}

func (r *report) add(story result) {
	r.stories++
	for name, n := range story.counts {
		r.counts[name] += n
		for other := range story.counts {
			r.met[[2]string{name, other}] = true
		}
	}
	if f := story.failure; f != nil {
		r.failures[f.signature()]++
		r.broken[lawCounter(f.law)]++
	}
}

// partNames returns everything that the generator can draw on some platforms.
func partNames(on []string) (names []string) {
	for _, name := range on {
		names = append(names, "platform "+name)
	}
	for _, name := range kernelNames() {
		names = append(names, "kernel "+name)
	}
	for _, o := range networkOptions {
		names = append(names, "network "+o.name)
	}
	for _, p := range parts {
		names = append(names, p.name)
	}
	for _, k := range policyKinds {
		names = append(names, "policy "+k.name)
	}
	names = append(names, "keep-calling", "freeze-daemon", "attend", "follow-advice", "unidentified")
	return append(names, drawnActions()...)
}

// drawnActions returns the names of the events and commands that the generator draws.
func drawnActions() []string {
	drawn := filter(allActions(), func(a *action) bool { return a.weight > 0 })
	return namesOf(drawn, func(a *action) string { return a.name })
}

func (r *report) text(on []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d stories, %d steps, %d of which changed something\n", r.stories, r.counts["steps"], r.counts["steps that changed something"])
	for _, name := range on {
		fmt.Fprintf(&b, "  %s: %d\n", name, r.counts[partCounter("platform "+name)])
	}

	for _, name := range []string{changesUnderTraffic, allowedInFlight, deniedInFlight, revokedInFlight, namedGaps, changedVerdicts, checkedVerdicts} {
		fmt.Fprintf(&b, "%s: %d\n", name, r.counts[name])
	}
	for _, name := range []string{commandCPU, daemonCPU} {
		fmt.Fprintf(&b, "%s: %d ms for each story\n", name, r.counts[name]/max(r.stories, 1))
	}
	for _, name := range favoured {
		fmt.Fprintf(&b, "stories with %s: %d\n", name, r.counts[partCounter(name)])
	}

	fmt.Fprintln(&b, "law  applied  broken")
	for i, l := range laws {
		fmt.Fprintf(&b, "%3d %8d %7d  %s\n", i+1, r.counts[lawCounter(i+1)], r.broken[lawCounter(i+1)], l.text)
	}
	fmt.Fprintln(&b, "law 15 applied to advice with the purpose")
	for _, purpose := range purposes {
		fmt.Fprintf(&b, "%12d  %s\n", r.counts[purposeCounter(purpose)], purpose)
	}
	for _, signature := range slices.Sorted(maps.Keys(r.failures)) {
		fmt.Fprintf(&b, "%5d × %s\n", r.failures[signature], signature)
	}
	return b.String()
}

// neverMet counts and lists the pairs of parts that were in no story together. Some of them exclude each other.
func (r *report) neverMet(on []string) (summary, list string) {
	names := partNames(on)
	var lines []string
	pairs, apart := 0, 0
	for i, a := range names {
		others := filter(names[i+1:], func(b string) bool { return !strings.HasPrefix(b, "platform ") }) // a story has one
		missing := filter(others, func(b string) bool { return !r.met[[2]string{partCounter(a), partCounter(b)}] })
		pairs, apart = pairs+len(others), apart+len(missing)
		if len(missing) > 0 {
			lines = append(lines, a+": "+strings.Join(missing, ", ")+"\n")
		}
	}
	return fmt.Sprintf("%d of %d pairs of parts never met", apart, pairs), strings.Join(lines, "")
}
