package alertcmd

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ListedAlert is an element of the result of "alerts".
type ListedAlert struct {
	alert.Alert
	Row    *Row    `json:"row,omitempty"`    // nil if the row of another alert with its ID counts this one
	Causes []Cause `json:"causes,omitempty"` // each is stated by the first alert that it caused
}

// Row is the line of an alert in the short list, which has one or two for each ID.
type Row struct {
	Position int    `json:"position"` // from 0
	Summary  string `json:"summary"`
	Others   int    `json:"others,omitempty"` // the number of alerts with its ID that have no row
}

// Cause is a change of policies or modes after which calls that had worked are denied.
type Cause struct {
	Change  string `json:"change"`  // with the command that undoes it
	Blocked bool   `json:"blocked"` // otherwise a mode lets the calls through
	Clients int    `json:"clients"`
}

func listOf(p cli.Platform, all []alert.Alert) []ListedAlert {
	out := make([]ListedAlert, len(all))
	for i, al := range all {
		out[i].Alert = withInvokedAdvice(p, al)
	}

	position := 0
	for _, incident := range incidents(all) {
		shown := representatives(all, incident)
		passed := unshownCallsThatPassed(all, incident, shown)
		for _, i := range shown {
			out[i].Row = &Row{Position: position, Summary: title(p, partlyBlocked(all[i], passed))}
			position++
		}
		out[shown[0]].Row.Others = len(incident) - len(shown)
	}

	addCauses(out)
	return out
}

// incidents groups the indexes of alerts by client, in the order of each client's latest event.
func incidents(all []alert.Alert) (out [][]int) {
	for i := range all {
		var earlier []int
		sameClient := func(incident []int) bool { return all[i].ID != "" && all[incident[0]].ID == all[i].ID }
		if k := slices.IndexFunc(out, sameClient); k >= 0 { // move its group to the end
			earlier = out[k]
			out = slices.Delete(out, k, k+1)
		}
		out = append(out, append(earlier, i))
	}
	return out
}

// representatives returns the worst alert of an incident, and also the latest one if that has another kind or verdict.
func representatives(all []alert.Alert, incident []int) []int {
	worst := incident[0]
	for _, i := range incident[1:] {
		if rankOf(all[i]) >= rankOf(all[worst]) { // among equals prefer the latest, which describes the current state
			worst = i
		}
	}
	latest := incident[len(incident)-1]
	if all[latest].Kind != all[worst].Kind || all[latest].Verdict != all[worst].Verdict {
		return []int{worst, latest}
	}
	return []int{worst}
}

func rankOf(al alert.Alert) int { return slices.Index(severities, string(al.Severity)) }

// unshownCallsThatPassed returns an alert of an incident whose calls got in, if its rows have only blocked calls.
func unshownCallsThatPassed(all []alert.Alert, incident, shown []int) *alert.Alert {
	gotIn := func(i int) bool {
		return all[i].Verdict != policy.Deny && all[i].Details != nil && len(all[i].Details.Edges) > 0
	}
	k := slices.IndexFunc(incident, gotIn)
	if k < 0 || slices.ContainsFunc(shown, gotIn) {
		return nil
	}
	return &all[incident[k]]
}

// partlyBlocked returns a copy of an alert that includes the events of passed, which may be nil.
func partlyBlocked(al alert.Alert, passed *alert.Alert) *alert.Alert {
	if passed != nil {
		details := *cmp.Or(al.Details, &alert.Details{})
		details.FirstLetThrough, details.LastLetThrough = passed.First, passed.Last
		al.Verdict, al.Details = passed.Verdict, &details
	}
	return &al
}

// addCauses states each change that caused alerts once, with the number of clients that it affected.
func addCauses(list []ListedAlert) {
	type key struct {
		change  string // without its undo command, which differs by node
		blocked bool
	}
	type effect struct {
		key
		first int // the index of its first alert
		until string
		ids   map[string]bool
	}

	var effects []*effect
	for i, al := range list {
		for _, e := range cmp.Or(al.Details, &alert.Details{}).Edges {
			if e.Until == "" || !e.Passed.IsZero() { // no change caused the denial, or the change was undone
				continue
			}
			k := key{e.BeganBy(), e.Verdict == policy.Deny}
			at := slices.IndexFunc(effects, func(x *effect) bool { return x.key == k })
			if at < 0 {
				at = len(effects)
				effects = append(effects, &effect{key: k, first: i, until: e.Until, ids: map[string]bool{}})
			}
			effects[at].ids[al.ID] = true
			effects[at].until = min(effects[at].until, e.Until) // the smallest does not depend on the order of the alerts
		}
	}

	for _, x := range effects {
		list[x.first].Causes = append(list[x.first].Causes, Cause{Change: x.until, Blocked: x.blocked, Clients: len(x.ids)})
	}
}
