package trafficcmd

import (
	"slices"
	"sort"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// sameConnection is the maximum time between the reports of the two ends of a connection.
const sameConnection = 2 * time.Second

// sameRow replaces sameConnection for the rows of calls that continue, which each end polls at its own times.
const sameRow = 65 * time.Second

// reports are rows in the order of their times, with an index that finds the other end of a call.
type reports struct {
	rows  []api.Flow
	index map[endKey][]int // of rows
}

// endKey has the fields that both reports of a call share. Either the server's address and port are set, or its name.
type endKey struct {
	direction, client, clientIP, protocol string

	serverIP string
	port     uint16

	server      string
	hasWorkload bool // the report names the server's workload
}

func keyByAddress(direction string, f *api.Flow) endKey {
	return endKey{direction: direction, client: f.Client, clientIP: f.ClientIP, protocol: f.Protocol, serverIP: f.ServerIP, port: f.Port}
}

// keysByName returns the keys for a call whose client may have dialed a Service.
func keysByName(direction string, f *api.Flow, hasWorkload bool) []endKey {
	byServer := endKey{direction: direction, client: f.Client, clientIP: f.ClientIP, protocol: f.Protocol, server: f.Server, hasWorkload: hasWorkload}
	if f.Backend == "" {
		return []endKey{byServer}
	}
	byBackend := byServer
	byBackend.server = f.Backend
	return []endKey{byServer, byBackend}
}

// keysOfOtherEnd returns the keys under which the other report of a call can be.
func keysOfOtherEnd(f *api.Flow) []endKey {
	direction := opposite(f.Direction)
	keys := append(keysByName(direction, f, false), keyByAddress(direction, f))
	if f.ServerWorkload == "" { // otherwise a report with a workload and another address is about another replica
		keys = append(keys, keysByName(direction, f, true)...)
	}
	return keys
}

func reportsOf(rows []api.Flow) *reports {
	r := &reports{index: map[endKey][]int{}}
	for _, f := range rows {
		r.add(f)
	}
	return r
}

func (r *reports) add(f api.Flow) {
	if opposite(f.Direction) != "" {
		for _, key := range append(keysByName(f.Direction, &f, f.ServerWorkload != ""), keyByAddress(f.Direction, &f)) {
			r.index[key] = append(r.index[key], len(r.rows))
		}
	}
	r.rows = append(r.rows, f)
}

// join adds a row, or merges it into the other end's report of its connection.
func (r *reports) join(f api.Flow) {
	if i := r.otherEnd(&f); i >= 0 {
		r.rows[i] = joinEnds(r.rows[i], f)
	} else {
		r.add(f)
	}
}

// otherEnd returns the index of the other end's report of a connection, or -1. Of several, it returns the nearest in time.
func (r *reports) otherEnd(f *api.Flow) int {
	within := sameConnection
	if continues(*f) {
		within = sameRow
	}

	found := -1
	distance := func(i int) time.Duration { return f.Time.Sub(r.rows[i].Time).Abs() }
	for _, key := range keysOfOtherEnd(f) {
		list := r.index[key]
		end := sort.Search(len(list), func(at int) bool { return r.rows[list[at]].Time.Sub(f.Time) > within })
		for _, i := range slices.Backward(list[:end]) {
			if f.Time.Sub(r.rows[i].Time) > within {
				break
			}
			if r.rows[i].Direction == key.direction && sameCall(&r.rows[i], f) && (found < 0 || distance(i) < distance(found)) {
				found = i
			}
		}
	}
	return found
}

// sameCall reports whether two rows of one client and protocol are about the same connections. The address and port may
// differ, because the client may have dialed a Service.
func sameCall(a, b *api.Flow) bool {
	if a.Time.Sub(b.Time).Abs() > sameConnection && !(continues(*a) && continues(*b)) {
		return false
	}
	sameServer := a.Server == b.Server || a.Backend == b.Server || a.Server == b.Backend
	if a.ServerIP == b.ServerIP {
		return sameServer && a.Port == b.Port
	}
	return sameServer && (a.ServerWorkload == "" || b.ServerWorkload == "")
}

// continues reports whether a recorded row comes from polling, and can have a counterpart at the other end.
func continues(f api.Flow) bool {
	stoppedAtClient := f.Direction == "egress" && f.Verdict == "deny"
	return (f.Estimated && f.Last.After(f.Time) || f.Open && !f.Last.IsZero()) && !stoppedAtClient
}

// opposite returns the direction of the other end's report, or "" for a row that has none.
func opposite(direction string) string {
	switch direction {
	case "egress":
		return "ingress"
	case "ingress":
		return "egress"
	}
	return ""
}

// joinEnds returns the server's row with both workloads, and with the verdict and rule of the stricter end.
func joinEnds(a, b api.Flow) api.Flow {
	client := a
	server := b
	if a.Direction == "ingress" {
		client = b
		server = a
	}
	out := server
	if strictness(client) > strictness(server) {
		out.Verdict = client.Verdict
		out.OnDeny = client.OnDeny
		out.Rule, out.Mode = client.Rule, client.Mode
		out.Event = client.Event
		out.Change, out.ChangedAt = client.Change, client.ChangedAt
	}
	out.Direction = "both"
	out.Time = a.Time
	out.Workload = client.Workload + "," + server.Workload
	if client.Node != server.Node {
		out.Node = client.Node + "," + server.Node
	}
	if client.Process != nil {
		out.Process = client.Process
	}
	return out
}

func strictness(f api.Flow) int { return slices.Index(verdicts, f.Verdict) }

// oncePerConnection omits a flow that the other end has already reported, unless its verdict is stricter.
func oncePerConnection(show func(api.Flow) error) func(api.Flow) error {
	const maxRecent = 1000
	recent := reportsOf(nil)
	return func(f api.Flow) error {
		if i := recent.otherEnd(&f); i >= 0 {
			recent.rows[i].Direction = "both"
			if strictness(f) <= strictness(recent.rows[i]) {
				return nil
			}
			return show(f)
		}
		recent.add(f)
		if len(recent.rows) > maxRecent {
			recent = reportsOf(recent.rows[maxRecent/2:])
		}
		return show(f)
	}
}
