package story

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// An outcome is what a user can see of one step.
type outcome struct {
	step     string
	commands []typedCommand
	matrix   matrix        // after the step
	sent     map[call]bool // the calls that were made with real packets, and whether they passed
	isIdle   bool          // the step has not found what it is about in the outputs

	alerts []listedAlert // of the daemon, after a step with a command
	pods   []string      // the names of those that run

	silent []string // for a team, the running services of which no call has passed
}

// The subjects of the differences that are not about a JSON value.
const (
	ofExitCode = "exit code"
	ofCommands = "commands"
	ofVerdict  = "verdict"
	ofMode     = "mode"
	ofPackets  = "packets"
	ofAlert    = "chosen alert"
	ofMishap   = "mishap"
)

var otherSubjects = []string{ofExitCode, ofCommands, ofVerdict, ofMode, ofPackets, ofAlert, ofMishap}

// A difference is one thing in which a step of this release differs from that of the previous one.
type difference struct {
	number int // of the step, from 1
	step   string
	play   int // of this release, from 0

	// The command with each release. For a difference of the whole step, they are its last commands, if it has any.
	previous, current typedCommand

	previousAlerts, currentAlerts []listedAlert // those of the outcomes
	pods                          []string      // that run in this release
	silent                        []string      // see [outcome]
	heirs                         []string      // the services that have got the address of a deleted node

	subject   string // one of the constants, or the path of a JSON value, such as ".steps[].action"
	about     string // the call or the service, for a subject of the matrix
	want, got any    // nil if it is absent
}

// place identifies a difference in several plays of one story.
func (d difference) place() string {
	text := fmt.Sprintf("step %d (%s)", d.number, d.step)
	if c := d.previous.command; c != nil && !strings.Contains(d.step, c.verb) {
		text += ": " + c.verb
	}
	return strings.TrimSpace(text + ": " + d.subject + " " + d.about)
}

func (d difference) isAtPlaceOf(other difference) bool { return d.place() == other.place() }

func (d difference) String() string {
	text := fmt.Sprintf("%s: got %s, want %s", d.place(), excerpt(d.got), excerpt(d.want))
	if d.subject == ofExitCode {
		text += fmt.Sprintf("\n     got %.400s\n    want %.400s", d.current.outcome(), d.previous.outcome())
	}
	return text
}

func excerpt(v any) string {
	switch v := v.(type) {
	case nil:
		return "nothing"
	case verdict:
		return v.String()
	}
	return fmt.Sprintf("%.400s", toJSON(v))
}

// A comparison is the result of playing one story with two releases.
type comparison struct {
	unlisted  []difference
	lasting   []difference        // of the matrix, which an earlier step has caused
	corrected map[*correction]int // the number of differences that each explains
	steps     int                 // that were compared
	diverged  bool                // a correction has ended it
	lastJSON  int                 // the step of a correction that left other policies, or 0
}

// covers reports whether a comparison would have found a difference.
func (c comparison) covers(d difference) bool {
	return d.number <= c.steps && (!d.isOfJSON() || c.lastJSON == 0 || d.number <= c.lastJSON)
}

// compare compares the outcomes of a story, and allows for some corrections.
func compare(previous, current []outcome, allowed []*correction) comparison {
	c := comparison{corrected: map[*correction]int{}}
	var former []difference
	var heirs []string
	for i := range min(len(previous), len(current)) {
		c.steps++
		if service, ok := heirOf(previous[i].step); ok {
			heirs = append(heirs, service)
		}
		all := differencesOf(i+1, previous[i], current[i], heirs)

		// The matrix keeps a difference until something changes it. Only the first step is its cause.
		lasts := func(d difference) bool { return slices.ContainsFunc(former, d.continues) }
		found := filter(all, func(d difference) bool { return !lasts(d) })
		c.lasting = append(c.lasting, filter(all, lasts)...)
		former = all

		cause := c.sortOut(found, allowed)
		if cause == nil {
			continue
		}
		if i+1 == len(previous) || cause.isEndedBy == nil || !cause.isEndedBy(previous[i], previous[i+1]) {
			c.diverged = true
			break
		}
		former = nil // the next step has to remove all differences
	}
	return c
}

// sortOut records the differences of one step. It returns the correction that leaves the releases with other verdicts, if
// there is one. That explains the rest of the step.
func (c *comparison) sortOut(found []difference, allowed []*correction) *correction {
	for _, d := range found {
		cause := find(allowed, func(x *correction) bool { return x.explains != nil && x.explains(d) })
		if cause == nil {
			if c.lastJSON == 0 || !d.isOfJSON() {
				c.unlisted = append(c.unlisted, d)
			}
			continue
		}

		c.corrected[cause]++
		isOfOtherCommand := func(earlier difference) bool {
			return earlier.number != d.number || !earlier.isOfCommand(d.previous.command)
		}
		switch cause.leaves {
		case sameState:
		case otherPolicies:
			c.lastJSON = cmp.Or(c.lastJSON, d.number)
			c.unlisted = filter(c.unlisted, func(earlier difference) bool { return isOfOtherCommand(earlier) || !earlier.isOfJSON() })
		case otherVerdicts:
			c.unlisted = filter(c.unlisted, isOfOtherCommand)
			return cause
		}
	}
	return nil
}

// isOfCommand reports whether a difference belongs to a command or to its preview.
func (d difference) isOfCommand(c *command) bool {
	return d.previous.command == c || c != nil && d.previous.command == c.preview
}

func (d difference) isOfJSON() bool { return !slices.Contains(otherSubjects, d.subject) }

// continues reports whether both are the same difference of the matrix.
func (d difference) continues(former difference) bool {
	return d.about != "" && d.about == former.about && d.subject == former.subject && d.want == former.want && d.got == former.got
}

// differencesOf compares the outcomes of one step.
func differencesOf(number int, previous, current outcome, heirs []string) (out []difference) {
	d := difference{number: number, step: previous.step, previousAlerts: previous.alerts, currentAlerts: current.alerts, pods: current.pods, heirs: heirs}
	d.silent = current.silent
	add := func(subject, about string, want, got any) {
		d.subject, d.about, d.want, d.got = subject, about, want, got
		out = append(out, d)
	}

	for i := range min(len(previous.commands), len(current.commands)) {
		d.previous, d.current = previous.commands[i], current.commands[i]
		if d.previous.verb != d.current.verb {
			break
		}
		if want, got := d.standIns(); want != got {
			add(ofAlert, "", want, got)
		}
		if d.previous.code != d.current.code {
			add(ofExitCode, "", d.previous.code, d.current.code)
			continue
		}
		for _, v := range compareJSON(d.previous.stdout, d.current.stdout) {
			if !d.isTimedID(v) {
				add(v.path, "", v.want, v.got)
			}
		}
	}
	if want, got := previous.verbs(), current.verbs(); !slices.Equal(want, got) {
		add(ofCommands, "", want, got)
	}

	for _, x := range previous.matrix.changed(current.matrix) {
		add(ofVerdict, x.String(), previous.matrix.verdicts[x], current.matrix.verdicts[x])
	}
	for _, id := range previous.matrix.changedModes(current.matrix) {
		add(ofMode, id, previous.matrix.modes[id], current.matrix.modes[id])
	}
	for _, x := range sortedCalls(previous.sent) {
		passed, sent := current.sent[x]
		isExplained := previous.matrix.verdicts[x].passes.differs(current.matrix.verdicts[x].passes)
		if sent && passed != previous.sent[x] && !isExplained {
			add(ofPackets, x.String(), previous.sent[x], passed)
		}
	}
	return out
}

// standIns returns the origins of both IDs if a repeated command has named an alert that is no counterpart; see [standInID].
func (d difference) standIns() (want, got string) {
	if !strings.HasPrefix(d.step, "follow ") && !choosesAlert(d.step) {
		return "", ""
	}
	for i := range min(len(d.previous.args), len(d.current.args)) {
		id, otherID := d.previous.args[i], d.current.args[i]
		own, others := withID(d.previousAlerts, id), withID(d.currentAlerts, otherID)
		if len(own) > 0 && len(others) > 0 && counterpartID(id, own, others) != otherID {
			return own[0].origin(), others[0].origin()
		}
	}
	return "", ""
}

// isTimedID reports whether two values are the IDs of one alert in both plays, and depend on timing. A team's copy of the alert
// lacks the details that show this.
func (d difference) isTimedID(v changedValue) bool {
	want, _ := v.want.(string)
	got, _ := v.got.(string)
	timed := func(alerts []listedAlert, id string) []listedAlert {
		return filter(alerts, func(a listedAlert) bool { return a.hasTimedID() && (a.ID == id || a.ownID() == id) })
	}
	hasCounterpart := func(a listedAlert) bool {
		return slices.ContainsFunc(timed(d.currentAlerts, got), func(b listedAlert) bool { return a.Kind == b.Kind && a.likeness(b) > 0 })
	}
	return strings.HasSuffix(v.path, ".id") && slices.ContainsFunc(timed(d.previousAlerts, want), hasCounterpart)
}

func (o outcome) verbs() []string {
	return namesOf(o.commands, func(c typedCommand) string { return c.verb })
}

// summarize lists differences, with one line for those of one step that have the same subject.
func summarize(list []difference) string {
	var lines []string
	for len(list) > 0 {
		first := list[0]
		others := filter(list, func(d difference) bool { return d.number != first.number || d.subject != first.subject })
		line := first.String()
		if more := len(list) - len(others) - 1; more > 0 {
			line += fmt.Sprintf(" (and %d more)", more)
		}
		lines, list = append(lines, line), others
	}
	return strings.Join(lines, "\n")
}
