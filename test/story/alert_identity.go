package story

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"
)

// An alert about connections aggregates the calls of one client. Its position in a list, the call that its own fields
// describe, and sometimes its ID depend on which of several concurrent calls a daemon reads first. Two plays therefore
// identify an alert by its client and its calls.

// A listedAlert is the part of an alert that identifies it.
type listedAlert struct {
	ID, Kind, Protocol string
	Port, Count        int
	First              time.Time
	Client, Server     struct{ Service, Workload, IP, Name string }
	Details            struct {
		Cause, Episode, ClientID string
		Acked                    time.Time
		Workloads                []string
		Edges                    []listedEdge
	}
}

// A listedEdge is one call of an alert.
type listedEdge struct {
	Client, Server, Name, Protocol string
	Port, Count                    int
	First, Last                    time.Time
	Clients                        []string
	Quarantined, AlsoQuarantined   bool
}

// decodeAs converts a JSON value. The fields that it lacks, or has with another type, stay empty.
func decodeAs[T any](v any) (out T) {
	_ = json.Unmarshal(toJSON(v), &out)
	return out
}

// isAlert reports whether a JSON value is an alert.
func isAlert(v any) bool {
	o, _ := v.(object)
	return o["kind"] != nil && o["client"] != nil && o["details"] != nil
}

func (e listedEdge) call() string {
	return fmt.Sprintln(e.Client, cmp.Or(e.Name, e.Server), e.Protocol, e.Port)
}

func (e listedEdge) isSameCall(o listedEdge) bool { return e.call() == o.call() }

func (e listedEdge) metQuarantine() bool { return e.Quarantined || e.AlsoQuarantined }

func (a listedAlert) has(e listedEdge) bool {
	return slices.ContainsFunc(a.Details.Edges, e.isSameCall)
}

func (a listedAlert) isOutage() bool { return a.Details.Cause != "" }

// hasTimedID reports whether the alert's ID depends on timing. Any other is derived from its client alone.
func (a listedAlert) hasTimedID() bool { return a.Details.Cause+a.Details.Episode != "" }

// ownID returns the ID that the alert has outside an incident.
func (a listedAlert) ownID() string { return cmp.Or(a.Details.ClientID, a.ID) }

// hasClientAmong reports whether one of some pods has taken part in an alert as its client.
func (a listedAlert) hasClientAmong(pods []string) bool {
	isAmong := func(workload string) bool { return slices.Contains(pods, path.Base(workload)) }
	return isAmong(a.Client.Workload) || slices.ContainsFunc(a.Details.Workloads, isAmong)
}

// changesOfAlert returns the differences in values that may vary elsewhere: an ID that a script can store, and a count of 0.
func changesOfAlert(path string, want, got listedAlert) (out []changedValue) {
	if !want.hasTimedID() && !got.hasTimedID() && want.ownID() != got.ownID() && alertID.MatchString(got.ID) {
		out = append(out, changedValue{path + ".id", want.ownID(), got.ownID()})
	}
	if want.Count > 0 && got.Count == 0 {
		out = append(out, changedValue{path + ".count", want.Count, got.Count})
	}
	return out
}

// sortKey orders alerts in the same way in every play.
func (a listedAlert) sortKey() string {
	calls := slices.Sorted(slices.Values(namesOf(a.Details.Edges, listedEdge.call)))
	return fmt.Sprintln(a.Client.Service, calls, a.isOutage())
}

// likeness is 0 if two alerts are about different things. The same kind counts most, then the same ID, and then the number of
// calls that they share.
func (a listedAlert) likeness(b listedAlert) int {
	const sameID, sameKind = 1000, 2000 // more than the calls of any alert
	if a.Client.Service != b.Client.Service || a.isOutage() != b.isOutage() {
		return 0
	}

	shared := len(filter(a.Details.Edges, b.has))
	switch {
	case a.Kind != b.Kind || shared == 0 && len(a.Details.Edges) > 0 && len(b.Details.Edges) > 0:
		return shared
	case a.ID == b.ID:
		return sameKind + sameID + shared
	}
	return sameKind + shared
}

// counterpartID returns the ID under which another play lists the alerts that have an ID in this one. Only the IDs of
// outages and of later episodes depend on timing, so any other has to be the same.
func counterpartID(id string, own, others []listedAlert) string {
	if slices.ContainsFunc(others, func(b listedAlert) bool { return b.ID == id }) {
		return id
	}
	best, score := id, 0
	for i, a := range own {
		if a.ID != id || !a.hasTimedID() {
			continue
		}
		// Several episodes or outages can have the same calls. Only their order tells them apart.
		position := len(filter(own[:i], func(o listedAlert) bool { return o.Kind == a.Kind && o.sortKey() == a.sortKey() }))
		if closest, n := a.closestOf(others); n > score {
			best, score = closest[min(position, len(closest)-1)].ID, n
		}
	}
	return best
}

// standInID is like [counterpartID]. If the other play has no counterpart, it returns the ID of another alert with the same calls.
// Timing decides whether a denial counts as an outage or begins an episode, and a command for an unknown ID would leave the plays
// with other policies. [difference.standIns] reports the substitution.
func standInID(id string, own, others []listedAlert) string {
	counterpart := counterpartID(id, own, others)
	if len(withID(others, counterpart)) > 0 {
		return counterpart
	}
	for _, a := range withID(own, id) {
		for _, b := range others {
			isSameClient := a.Client.Service == b.Client.Service && a.Kind == b.Kind
			if isSameClient && (a.hasTimedID() || b.hasTimedID()) && slices.ContainsFunc(a.Details.Edges, b.has) {
				return b.ID
			}
		}
	}
	return id
}

func withID(alerts []listedAlert, id string) []listedAlert {
	return filter(alerts, func(a listedAlert) bool { return a.ID == id })
}

// origin describes what an alert's ID is derived from.
func (a listedAlert) origin() string {
	switch {
	case a.isOutage():
		return "an outage"
	case a.hasTimedID():
		return "an episode"
	}
	return "a client"
}

// closestOf returns the alerts that are most like a, and their likeness.
func (a listedAlert) closestOf(others []listedAlert) (closest []listedAlert, score int) {
	for _, b := range others {
		n := a.likeness(b)
		if len(a.callsQuarantinedIn(b)) > 0 {
			n = 1
		}
		if n > score {
			closest, score = nil, n
		}
		if n == score {
			closest = append(closest, b)
		}
	}
	return closest, score
}

// callsQuarantinedIn returns the calls of an outage that another alert of its client has with a quarantine, and without a cause.
func (a listedAlert) callsQuarantinedIn(b listedAlert) []listedEdge {
	if !a.isOutage() || b.isOutage() || a.Client.Service != b.Client.Service {
		return nil
	}
	return filter(b.Details.Edges, func(e listedEdge) bool { return e.metQuarantine() && a.has(e) })
}

// callsOfLaterEpisode returns the calls of a that met a quarantine, and with which b begins another episode of their client.
func (a listedAlert) callsOfLaterEpisode(b listedAlert) []listedEdge {
	if a.likeness(b) == 0 || b.Details.Episode == "" || a.ID == b.ID {
		return nil
	}
	return filter(b.Details.Edges, func(e listedEdge) bool { return e.metQuarantine() && a.has(e) })
}

// wasListedWith reports whether the previous release has a like alert in which a call has already met a quarantine. The call
// then has not moved there.
func (a listedAlert) wasListedWith(e listedEdge, previous []listedAlert) bool {
	return slices.ContainsFunc(previous, func(o listedAlert) bool {
		return a.likeness(o) > 0 && a.hasTimedID() == o.hasTimedID() && find(o.Details.Edges, e.isSameCall).metQuarantine()
	})
}

// edgeNamedBy returns the call of a that the fields of another alert describe. Its port is 0 if there is none.
func (a listedAlert) edgeNamedBy(b listedAlert) listedEdge {
	return find(a.Details.Edges, func(e listedEdge) bool {
		isServer := e.Name == b.Server.Name && (e.Name != "" || e.Server == b.Server.Service || e.Server == b.Server.IP)
		return isServer && e.Protocol == b.Protocol && e.Port == b.Port
	})
}

// beganTogether reports whether a has both calls that it and b describe, and one step has made them.
func (a listedAlert) beganTogether(b listedAlert) bool {
	own, other := a.edgeNamedBy(a), a.edgeNamedBy(b)
	return own.Port != 0 && other.Port != 0 && b.edgeNamedBy(b).Port != 0 && own.First.Sub(other.First).Abs() < concurrentWithin
}

// concurrentWithin is above the time in which a daemon reads the calls of one step, and below [alertDelay].
const concurrentWithin = time.Second

// alertDelay is above the time from a new call until its alert is listed, and no longer collects other alerts of its client.
const alertDelay = 1500 * time.Millisecond

// withFirstCallOf returns the previous release's alert as if its daemon had read the same connection first as the current
// one's. It changes nothing unless the alerts themselves list both connections.
func withFirstCallOf(previous, current object) object {
	a, b := decodeAs[listedAlert](previous), decodeAs[listedAlert](current)
	if !a.beganTogether(b) && !b.beganTogether(a) {
		return previous
	}

	out, edge := maps.Clone(previous), a.edgeNamedBy(b)
	if !a.edgeNamedBy(a).isSameCall(b.edgeNamedBy(b)) {
		adopt(out, current, "server", "protocol", "port", "breaks", "violated", "technique")
		adoptIn(out, current, "details", "episode")
		if a.Server.IP != "" && b.Server.IP == "" { // every server has one, so the comparison has to report that
			adoptIn(out, previous, "server", "ip")
		}
		delete(out, "fix") // only some calls have one
	} else if edge.Count > 1 && a.Server.Workload != b.Server.Workload { // another replica
		adoptIn(out, current, "server", "workload", "ip")
	}

	isOtherReplica := a.Client.Workload != b.Client.Workload && slices.Contains(a.Details.Workloads, b.Client.Workload)
	if isOtherReplica || slices.Contains(edge.Clients, b.Client.IP) {
		adoptIn(out, current, "client", "workload", "ip")
	}
	return out
}

// adopt replaces the values of some keys. A value that the source lacks stays, so that the comparison reports it.
func adopt(to, from object, keys ...string) {
	for _, key := range keys {
		if from[key] != nil {
			to[key] = from[key]
		}
	}
}

// adoptIn is like adopt for the keys of a nested object, which it copies first.
func adoptIn(to, from object, parent string, keys ...string) {
	inner, source := decodeAs[object](to[parent]), decodeAs[object](from[parent])
	adopt(inner, source, keys...)
	to[parent] = inner
}
