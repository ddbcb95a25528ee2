package unprotected

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

const (
	// sameCause is the longest time between the beginnings of two losses that share an alert.
	sameCause = 15 * time.Second
	// recordDelay is how long the record of another host's alert may take to arrive.
	recordDelay = time.Minute
)

// episode identifies an alert. Its name depends only on what was lost, so hosts that find the same loss share one.
type episode struct {
	Name   string    `json:"name"`
	Kind   string    `json:"kind"`
	Client string    `json:"client"` // the first service, on which the ID depends
	Scope  string    `json:"scope"`
	Began  time.Time `json:"began"`
}

func isAcknowledged(a alert.Alert) bool { return !a.Details.Acked.IsZero() }

// acceptAcknowledged makes the current state that of the records whose alert a user has acknowledged.
func (w *Watcher) acceptAcknowledged(s *state.State, running members, listed []alert.Alert) {
	acknowledged := map[string]bool{}
	for _, a := range listed {
		acknowledged[a.Details.Episode] = isAcknowledged(a)
	}
	for sub, r := range w.records {
		if r.Alert.Name != "" && acknowledged[r.Alert.Name] {
			for _, pods := range r.divide(r.withStandIns(running.workloadsOf(s, sub))) {
				r = r.without(pods[0], r.lostBy(s, sub, pods...))
			}
			r.Since, r.Stray, r.Accepted, r.Alert = w.env.Now(), false, true, episode{}
			w.put(sub, r)
			delete(w.lapses, sub)
		}
	}
}

// report keeps one alert open for each cause of some findings, and closes all others. It reports whether any is still open.
func (w *Watcher) report(ctx context.Context, s *state.State, found []finding, listed []alert.Alert) (isOpen bool) {
	open := map[string]episode{}
	continues := map[subject]bool{}
	for _, f := range found {
		if e := w.records[f.subject].Alert; e.Kind == f.kind {
			open[e.Name], continues[f.subject] = e, true
		}
	}
	for sub, r := range w.records {
		if r.Alert.Name != "" && !continues[sub] {
			r.Alert = episode{}
			w.put(sub, r)
		}
	}

	groups := map[string][]finding{}
	for _, f := range found {
		r := w.records[f.subject]
		if !continues[f.subject] {
			r.Alert = episodeOf(f, open, listed)
			open[r.Alert.Name] = r.Alert
			w.put(f.subject, r)
		}
		groups[r.Alert.Name] = append(groups[r.Alert.Name], f)
	}

	var renames []string
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		a := w.alertOf(ctx, s, open[name], groups[name])
		if open[name].Kind == kindRenamed {
			renames = append(renames, a.Reason+"; "+a.Advice)
		}
		narrowed := slices.ContainsFunc(groups[name], func(f finding) bool { return w.lapses[f.subject] != nil && w.lapses[f.subject].narrowed })
		essence := fmt.Sprint(essenceOf(a), narrowed)
		isValid := func(o alert.Alert) bool { return o.Details.Episode == name && !w.isOutdated(ctx, o, a, narrowed) }

		// An earlier daemon knew the causes, so its text stays until the findings change or its commands no longer work.
		if last, isSent := w.sent[name]; last != essence && (isSent || !slices.ContainsFunc(listed, isValid)) {
			w.env.Alerts.Send(a)
		}
		w.sent[name] = essence
	}
	w.warn(renames)
	return w.closeEnded(open, listed) || len(open) > 0
}

// isOutdated reports whether the alert of an earlier daemon advises a command that no longer works, or that may enforce policies
// which were narrowed since.
func (w *Watcher) isOutdated(ctx context.Context, earlier, current alert.Alert, narrowed bool) bool {
	return slices.ContainsFunc(earlier.Details.Advice, func(x advice.Advice) bool {
		isAdvised := slices.ContainsFunc(current.Details.Advice, func(y advice.Advice) bool { return y.Command == x.Command })
		switch x.Purpose {
		case advice.Relabel:
			return !isAdvised
		case advice.Enforce:
			return narrowed
		case advice.Undo:
			return narrowed || x.Change <= w.objectHistory(ctx).Since
		}
		return false
	})
}

// warn replaces the warnings of status. Each has the key of its position, so that the surplus ones can be cleared.
func (w *Watcher) warn(texts []string) {
	for i := len(texts); i < w.warnings; i++ {
		w.env.Health.Warn(fmt.Sprint("rename ", i), "")
	}
	for i, text := range texts {
		w.env.Health.Warn(fmt.Sprint("rename ", i), text)
	}
	w.warnings = len(texts)
}

// essenceOf returns a text that changes if an alert has to be sent again.
func essenceOf(a alert.Alert) string {
	text := a.Reason
	for _, x := range a.Details.Advice {
		text += " " + string(x.Purpose)
		if x.Purpose != advice.Quarantine { // that one has the remaining time
			text += x.Command
		}
	}
	return text
}

// episodeOf returns the open episode that has the cause of a finding, or a new one.
func episodeOf(f finding, open map[string]episode, listed []alert.Alert) episode {
	for _, name := range slices.Sorted(maps.Keys(open)) {
		e := open[name]

		// A loss without a change of its own is that of a service which has started after the others.
		inScope := e.Scope == f.scope && len(f.causes) == 0
		if f.kind == kindRenamed {
			inScope = e.Client == f.rename.Services[0].String()
		}
		if e.Kind == f.kind && (inScope || f.kind == kindLost && f.began.Sub(e.Began).Abs() < sameCause) {
			return e
		}
	}

	e := episode{Kind: f.kind, Client: f.String(), Scope: f.scope, Began: f.began}
	if f.kind == kindRenamed {
		e.Client = f.rename.Services[0].String()
	}
	for n := 1; ; n++ {
		e.Name = fmt.Sprintf("%s in %s, number %d", episodeTitles[f.kind], f.scope, n)
		i := slices.IndexFunc(listed, func(a alert.Alert) bool { return a.Details.Episode == e.Name })
		switch _, isOwn := open[e.Name]; {
		case isOwn || i >= 0 && isAcknowledged(listed[i]):
		case i >= 0: // another host has raised it
			e.Client = listed[i].Client.Service
			return e
		default:
			return e
		}
	}
}

var episodeTitles = map[string]string{kindLost: "loss of protection", kindRenamed: "rename", kindNew: "new service"}

// closeEnded closes the alerts that no record of any node has. It reports whether one of them has to wait.
func (w *Watcher) closeEnded(open map[string]episode, listed []alert.Alert) (waits bool) {
	var recorded map[string]bool
	for _, a := range listed {
		name := a.Details.Episode
		if _, isOpen := open[name]; isOpen || name == "" { // an earlier release has raised one without an episode
			continue
		}
		_, isOwn := w.sent[name]
		if isAcknowledged(a) {
			delete(w.sent, name)
			continue
		}

		if recorded == nil {
			recorded = map[string]bool{}
			for _, r := range w.table.All() {
				recorded[r.Alert.Name] = true
			}
		}
		switch {
		case recorded[name]:
		case isOwn || w.owner == "" || a.Node == w.owner || w.env.Now().After(a.First.Add(recordDelay)):
			w.hooks.CloseAlert(a.ID)
			delete(w.sent, name)
		default:
			waits = true
		}
	}
	return waits
}
