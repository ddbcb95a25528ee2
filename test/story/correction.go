package story

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A correction is a result that a release has changed on purpose.
type correction struct {
	since    string // the release
	commands string // in Markdown, like result
	result   string // what a user reads in the upgrade guide

	// explains reports whether a difference from an earlier release is this correction. It must accept nothing else,
	// because it would hide a fault. It is nil if no story reaches the correction.
	explains func(d difference) bool
	leaves   aftermath
	// isEndedBy, if set, reports whether the step after the corrected one has to restore the same verdicts.
	isEndedBy func(corrected, next outcome) bool
}

// An aftermath is how the states of two releases relate after a corrected result.
type aftermath int

const (
	sameState     aftermath = iota
	otherPolicies           // with the same verdicts, so only the exit codes and the matrix are compared from then on
	otherVerdicts           // the comparison ends
)

// tableOfCorrections returns the table of the upgrade guide.
func tableOfCorrections() string {
	var table strings.Builder
	table.WriteString("| command | since | corrected result |\n|---|---|---|\n")
	for _, c := range corrections {
		fmt.Fprintf(&table, "| %s | %s | %s |\n", c.commands, c.since, c.result)
	}
	return table.String()
}

// in reports whether a difference belongs to one of some commands.
func (d difference) in(verbs ...string) bool {
	return d.previous.command != nil && slices.Contains(verbs, d.previous.verb)
}

// exits reports whether a difference is a certain change of the exit code.
func (d difference) exits(want, got int) bool {
	return d.subject == ofExitCode && d.want == want && d.got == got
}

// added returns the object that a list has gained, or nil.
func (d difference) added(list string) object {
	if d.subject != list+"[]" || d.want != nil {
		return nil
	}
	o, _ := d.got.(object)
	return o
}

// texts returns both values if they are strings.
func (d difference) texts() (want, got string) {
	want, _ = d.want.(string)
	got, _ = d.got.(string)
	return want, got
}

// deniesLookup reports whether policy denies a lookup that it allowed with the previous release.
func (d difference) deniesLookup() bool {
	want, _ := d.want.(verdict)
	got, _ := d.got.(verdict)
	return strings.HasSuffix(d.about, " lookup") && want.egress == yes && got.egress == no
}

// losesResolverPod reports whether the effect of a change also takes the port on which a pod serves DNS from its clients.
func (d difference) losesResolverPod() bool {
	change := d.added(".effect.changes")
	peer, _ := change["peer"].(string)
	lost, _ := change["loses"].(string)
	return change["direction"] == "egress" && change["gains"] == nil && isService(peer) && strings.HasSuffix(lost, fmt.Sprint("/", resolverPodPort))
}

// A lookupList is a policy that protect has written to restrict lookups.
type lookupList struct {
	Metadata struct{ Name, Namespace string }
	Spec     object
}

func (c *command) lookupLists() (lists []lookupList) {
	for _, s := range c.Steps {
		if s.Action == "lookups" {
			lists = append(lists, decodeAs[[]lookupList](decodeYAML(s.Policies))...)
		}
	}
	return filter(lists, func(l lookupList) bool { return l.Spec["lookups"] != nil })
}

func (l lookupList) isSeparate() bool {
	onlyListsNames := len(l.Spec) == 3 && l.Spec["isolate"] == false // and has a selector
	return strings.HasSuffix(l.Metadata.Name, "-lookups") && onlyListsNames
}

// restriction identifies the selected workloads and the listed names.
func (l lookupList) restriction() string {
	return string(toJSON([]any{l.Metadata.Namespace, l.Spec["podSelector"], l.Spec["lookups"]}))
}

// separatesLookups reports whether a name is that of a separate list instead of a policy with a merged one, and both releases
// have written the same restrictions.
func (d difference) separatesLookups() bool {
	want, got := d.texts()
	former, now := d.previous.lookupLists(), d.current.lookupLists()
	restrictions := func(lists []lookupList) []string {
		return slices.Sorted(slices.Values(namesOf(lists, lookupList.restriction)))
	}
	return slices.Equal(restrictions(former), restrictions(now)) &&
		slices.ContainsFunc(former, func(l lookupList) bool { return l.Metadata.Name == want && !l.isSeparate() }) &&
		slices.ContainsFunc(now, func(l lookupList) bool { return l.Metadata.Name == got && l.isSeparate() })
}

// A listedDenial is a call or a lookup that protect or review lists.
type listedDenial struct {
	Client, Server, Name, Protocol, State string
	Port                                  int
	Names                                 []string // of the server, if that is an address
}

// omitsAcknowledged reports whether one of some lists lacks only blocked calls or lookups whose alerts are acknowledged.
func (d difference) omitsAcknowledged(lists ...string) bool {
	list, isElement := strings.CutSuffix(d.subject, "[]")
	denials := decodeAs[[]listedDenial](d.want) // the list is absent if it has lost all of them
	if isElement {
		denials = []listedDenial{decodeAs[listedDenial](d.want)}
	}
	isOpen := func(x listedDenial) bool { return x.State != "denied" || !d.isAcknowledged(x) }
	return slices.Contains(lists, list) && d.got == nil && len(denials) > 0 && !slices.ContainsFunc(denials, isOpen)
}

// isAcknowledged reports whether the alert about a denial is acknowledged, and its call has not recurred before the command.
func (d difference) isAcknowledged(x listedDenial) bool {
	var acked, last time.Time
	for _, a := range d.currentAlerts {
		edges := filter(a.Details.Edges, func(e listedEdge) bool { return x.isCallOf(a, e) })
		isLookup := a.Kind == "denied-lookup" && x.Port == 0 && x.Client == a.Client.Service && cmp.Or(x.Name, x.Server) == a.Server.Name
		if (isLookup || len(edges) > 0) && a.Details.Acked.After(acked) {
			acked = a.Details.Acked
		}
		for _, e := range edges {
			if e.Last.After(last) && e.Last.Before(d.current.ended) {
				last = e.Last
			}
		}
	}
	return !acked.IsZero() && !last.After(acked)
}

// isCallOf reports whether a denial is a call of an alert. The world stands for the addresses that the graph has merged.
func (x listedDenial) isCallOf(a listedAlert, e listedEdge) bool {
	_, err := netip.ParseAddr(e.Server)
	isAddress := x.Server == e.Server || x.Server == "world" && err == nil
	isServer := isAddress || e.Name != "" && (x.Server == e.Name || slices.Contains(x.Names, e.Name))
	return x.Client == cmp.Or(e.Client, a.Client.Service) && isServer && x.Protocol == e.Protocol && x.Port == e.Port
}

// onlyDefersBlockers reports whether each service that has lost its blockers is still to be enforced by a later run.
func (d difference) onlyDefersBlockers() bool {
	type service struct {
		Name, Next string
		Blockers   []object
	}
	var former, now struct{ Services []service }
	_ = json.Unmarshal([]byte(d.previous.stdout), &former) // other output has no services
	_ = json.Unmarshal([]byte(d.current.stdout), &now)

	return !slices.ContainsFunc(now.Services, func(s service) bool {
		hadBlockers := slices.ContainsFunc(former.Services, func(f service) bool { return f.Name == s.Name && len(f.Blockers) > 0 })
		waits := s.Next == "enforce" && !slices.Contains(d.current.servicesOf("enforce"), s.Name)
		return hadBlockers && len(s.Blockers) == 0 && !waits
	})
}

// movesCalls reports whether a lost or an added call or alert is due to calls that this release lists in another alert. The
// function between returns those calls for an alert of each release.
func (d difference) movesCalls(between func(previous, current listedAlert) []listedEdge) bool {
	var moved, to []listedEdge
	for i, a := range d.previousAlerts {
		others := slices.Delete(slices.Clone(d.previousAlerts), i, i+1)
		for _, b := range d.currentAlerts {
			for _, e := range between(a, b) {
				from := find(a.Details.Edges, e.isSameCall)
				if a.isOutage() && from.metQuarantine() || !b.wasListedWith(e, others) {
					moved, to = append(moved, from), append(to, e)
				}
			}
		}
	}
	element := d.want
	if element == nil {
		moved, element = to, d.got
	}
	hasMoved := func(e listedEdge) bool {
		return slices.ContainsFunc(moved, func(o listedEdge) bool { return o.isSameCall(e) && o.First.Equal(e.First) })
	}

	switch d.subject {
	case "[].details.edges[].quarantined": // only the later connections of a call have moved
		return d.got == nil && d.keepsEarlierConnections(between)
	case "[].details.edges[]":
		return hasMoved(decodeAs[listedEdge](element))
	case "[]":
		a := decodeAs[listedAlert](element)
		others := filter(a.Details.Edges, func(e listedEdge) bool { return !hasMoved(e) })
		return len(a.Details.Edges) > 0 && len(others) == 0 || d.want == nil && d.showsKnownAlert(a, others)
	}
	return false
}

// keepsEarlierConnections reports whether each call that has lost its quarantine in an alert has it in another one.
func (d difference) keepsEarlierConnections(between func(previous, current listedAlert) []listedEdge) bool {
	found := false
	for _, a := range d.previousAlerts {
		same, score := a.closestOf(filter(d.currentAlerts, func(b listedAlert) bool { return a.likeness(b) > 0 && len(between(a, b)) == 0 }))
		for _, e := range a.Details.Edges {
			if score == 0 || !e.Quarantined || !same[0].has(e) || find(same[0].Details.Edges, e.isSameCall).Quarantined {
				continue
			}
			if !slices.ContainsFunc(d.currentAlerts, func(b listedAlert) bool { return slices.ContainsFunc(between(a, b), e.isSameCall) }) {
				return false
			}
			found = true
		}
	}
	return found
}

// showsKnownAlert reports whether "alerts show" prints an alert instead of an outage of its client whose calls have moved, and
// the previous release has that alert and the given calls under another ID.
func (d difference) showsKnownAlert(a listedAlert, calls []listedEdge) bool {
	var shown []listedAlert
	_ = json.Unmarshal([]byte(d.previous.stdout), &shown) // other output has no alerts
	replacesOutage := slices.ContainsFunc(shown, func(outage listedAlert) bool {
		return slices.ContainsFunc(d.currentAlerts, func(b listedAlert) bool { return b.ID == a.ID && len(outage.callsQuarantinedIn(b)) > 0 })
	})
	known := filter(d.previousAlerts, func(b listedAlert) bool { return a.likeness(b) > 0 })
	isNew := func(e listedEdge) bool {
		return !slices.ContainsFunc(known, func(b listedAlert) bool { return b.has(e) })
	}
	return d.in("alerts show") && replacesOutage && len(known) > 0 && !slices.ContainsFunc(calls, isNew)
}

// addsQuarantineAlert reports whether a list has gained an alert about nothing but calls that a quarantine has blocked.
func (d difference) addsQuarantineAlert() bool {
	a := decodeAs[listedAlert](d.added(""))
	blocked := filter(a.Details.Edges, func(e listedEdge) bool { return e.Quarantined })
	return a.Kind == "denied" && len(blocked) > 0 && len(blocked) == len(a.Details.Edges)
}

// acknowledgesMore reports whether "alerts ack" differs only in further results for alerts of new kinds, including a given one.
func (d difference) acknowledgesMore(kind string) bool {
	if !d.in("alerts ack") || !d.isOfJSON() {
		return false
	}
	want, got := decodeEach(d.previous.stdout), decodeEach(d.current.stdout)
	if !strings.Contains(d.previous.stdout, `"id"`) { // as with v0.7.0
		addIDs(want, d.previous.args)
		addIDs(got, d.current.args)
	}
	isMore := false
	for _, newKind := range []string{"emergency", "unprotected"} {
		former, now := withoutKind(want, newKind, d.previousAlerts), withoutKind(got, newKind, d.currentAlerts)
		if len(got)-len(now) > len(want)-len(former) {
			want, got, isMore = former, now, isMore || newKind == kind
		}
	}
	return isMore && len(compareLists("", want, got)) == 0
}

// addIDs gives each result of "alerts ack" that lacks an ID that of its argument.
func addIDs(results []any, args []string) {
	for i, result := range results {
		if o, isObject := result.(object); isObject && i < len(args) && o["id"] == nil {
			o["id"] = args[i]
		}
	}
}

// withoutKind returns the results that are not about the alerts of a kind.
func withoutKind(results []any, kind string, alerts []listedAlert) []any {
	return filter(results, func(result any) bool {
		id := decodeAs[listedAlert](result).ID
		return !slices.ContainsFunc(alerts, func(a listedAlert) bool { return a.ID == id && a.Kind == kind })
	})
}

// wasSwitchOn reports whether the emergency switch was on at some time. Its alert is raised later, but names its beginning.
func (d difference) wasSwitchOn(at time.Time) bool {
	return slices.ContainsFunc(d.currentAlerts, func(a listedAlert) bool {
		since, err := time.Parse(time.RFC3339, strings.TrimPrefix(a.Details.Episode, "emergency switch of "))
		return a.Kind == "emergency" && err == nil && at.After(since) && (a.Details.Acked.IsZero() || at.Before(a.Details.Acked))
	})
}

// raisesMode reports whether a service has a stricter mode than with the previous release.
func (d difference) raisesMode() bool {
	order := []string{"learn", "alert", "enforce"}
	want, got := d.texts()
	return d.subject == ofMode && slices.Index(order, got) > slices.Index(order, want)
}

// regroupsRows reports whether a policy history has another number of rows, for the same number of edits.
func (d difference) regroupsRows() bool {
	count := func(c typedCommand) (rows, edits int) {
		var generations []struct{ Created, Changed, Removed, Modes int }
		_ = json.Unmarshal([]byte(c.stdout), &generations) // other output has no rows
		for _, row := range generations {
			edits += row.Created + row.Changed + row.Removed + row.Modes
		}
		return len(generations), edits
	}
	formerRows, formerEdits := count(d.previous)
	rows, edits := count(d.current)
	return rows != formerRows && edits == formerEdits
}

// listsUpdateBy reports whether a row of policy history by a tool has an update. In the stories, kubectl only creates the
// policies that it writes right after a command, so that update would be the command's.
func (c typedCommand) listsUpdateBy(tool string) bool {
	type row struct {
		Who     string
		Changed int
	}
	var rows []row
	_ = json.Unmarshal([]byte(c.stdout), &rows) // other output has no rows
	return slices.ContainsFunc(rows, func(r row) bool { return r.Who == tool && r.Changed > 0 })
}

// setsNamespace reports whether a command gives one of some modes to a namespace of Kubernetes.
func (c *command) setsNamespace(modes ...string) bool {
	return c != nil && len(c.args) == 1 && c.project() != "" && slices.Contains(modes, c.mode()) && c.isInKubernetes()
}

func (c *command) isInKubernetes() bool { return c.host.config["kubernetes"] != nil }

// servicesOf returns the services of the steps of protect that have one of some actions.
func (c *command) servicesOf(actions ...string) (services []string) {
	for _, s := range c.Steps {
		if slices.Contains(actions, s.Action) {
			services = append(services, s.Services...)
		}
	}
	return services
}

// waitsForPort reports whether the answer about a published port has had no effect.
func (c *command) waitsForPort() bool {
	return slices.ContainsFunc(c.Waits, func(w wait) bool { return strings.HasPrefix(w.Answer, "published:") })
}

// hasMore reports whether a list has an element that another lacks.
func hasMore(list, other []string) bool {
	return slices.ContainsFunc(list, func(element string) bool { return !slices.Contains(other, element) })
}

// asks reports whether a command has an open question of one of some kinds.
func (c *command) asks(kinds ...string) bool {
	return slices.ContainsFunc(c.Questions, func(q question) bool {
		kind, _, _ := strings.Cut(q.ID, ":")
		return q.Answer == "" && slices.Contains(kinds, kind)
	})
}
