package trafficcmd

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// sameConnection is the maximum time between the reports of the two ends of a connection.
const sameConnection = 2 * time.Second

// sameRow replaces sameConnection for the rows of calls that continue, which each end polls at its own times.
const sameRow = 65 * time.Second

// bothEnds appends flows to out, and merges the client's and the server's report of each connection into one row.
func bothEnds(out, flows []api.Flow) []api.Flow {
	for _, f := range flows {
		if i := otherEnd(out, f); i >= 0 {
			out[i] = joinEnds(out[i], f)
		} else {
			out = append(out, f)
		}
	}
	return out
}

// otherEnd returns the index of the other end's recent report of a connection, or -1. The address and port may differ,
// because the client may have dialed a Service.
func otherEnd(flows []api.Flow, f api.Flow) int {
	for i := len(flows) - 1; i >= 0 && f.Time.Sub(flows[i].Time) <= sameRow; i-- {
		other := flows[i]
		if !oppositeDirections(other.Direction, f.Direction) {
			continue // reported by the same end, or already merged
		}
		if f.Time.Sub(other.Time) > sameConnection && !(continues(f) && continues(other)) {
			continue
		}
		sameServer := other.Server == f.Server || other.Backend == f.Server || other.Server == f.Backend
		sameEnds := other.Client == f.Client && other.ClientIP == f.ClientIP && sameServer
		translated := other.ServerIP != f.ServerIP
		if translated && other.ServerWorkload != "" && f.ServerWorkload != "" {
			continue // the client called another replica
		}
		if sameEnds && other.Protocol == f.Protocol && (other.Port == f.Port || translated) {
			return i
		}
	}
	return -1
}

// continues reports whether a recorded row comes from polling, and can have a counterpart at the other end.
func continues(f api.Flow) bool {
	stoppedAtClient := f.Direction == "egress" && f.Verdict == "deny"
	return (f.Estimated && f.Last.After(f.Time) || f.Open && !f.Last.IsZero()) && !stoppedAtClient
}

func oppositeDirections(a, b string) bool {
	return (a == "egress" && b == "ingress") || (a == "ingress" && b == "egress")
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
	var recent []api.Flow
	return func(f api.Flow) error {
		if i := otherEnd(recent, f); i >= 0 {
			recent[i].Direction = "both"
			if strictness(f) <= strictness(recent[i]) {
				return nil
			}
			return show(f)
		}
		recent = append(recent, f)
		if len(recent) > maxRecent {
			recent = slices.Clone(recent[maxRecent/2:])
		}
		return show(f)
	}
}
