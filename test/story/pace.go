package story

import (
	"slices"
	"strings"
	"time"
)

// A pace delays the steps of a compared story until the daemons have reported the earlier calls. Otherwise the speed of the
// machine decides which alerts exist, and which of them are merged.
type pace struct {
	denied      map[call]verdict // the calls that were made while policy denied them, with their latest verdicts
	alertsDue   time.Time        // of new calls, and of changes that allow a denied one
	countersDue time.Time        // of repeated denials, which only the counters show
}

// note records the calls of a step that has just ended.
func (p *pace) note(o outcome, now time.Time) {
	// An action may be the argument of another.
	if len(o.sent) > 0 || slices.ContainsFunc(strings.Fields(o.step), callsOutsideMatrix) {
		p.alertsDue = now.Add(alertDelay)
	}
	for c, former := range p.denied {
		if v := o.matrix.verdicts[c]; v != former { // whether its alert has noticed that decides the ID of the client's next one
			p.denied[c], p.alertsDue = v, now.Add(alertDelay)
		}
	}
	for c := range o.sent {
		if v := o.matrix.verdicts[c]; v.allowed() == no {
			if _, isRepeated := p.denied[c]; isRepeated {
				p.countersDue = now.Add(counterDelay)
			}
			p.denied[c] = v
		}
	}
}

// callsOutsideMatrix reports whether an action makes calls that the matrix has no cell for, and does not wait for their alerts.
func callsOutsideMatrix(action string) bool {
	return action == "by-address" || action == "unidentified"
}

// due returns the earliest time of a step.
func (p *pace) due(step string) time.Time {
	readsAlerts := strings.Contains(step, " alerts") || strings.Contains(step, " ALERT") || choosesAlert(step)
	switch {
	case strings.Contains(step, " --idle "): // it measures the time since the calls
		return time.Time{}
	case readsAlerts && p.countersDue.After(p.alertsDue):
		return p.countersDue
	}
	return p.alertsDue
}

// choosesAlert reports whether a step runs a command for one of the listed alerts.
func choosesAlert(step string) bool {
	return strings.HasPrefix(step, "show-alert ") || strings.HasPrefix(step, "decide-alert ")
}
