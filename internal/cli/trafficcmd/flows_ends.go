package trafficcmd

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// sameConnection is the maximum time between the reports of the two ends of a connection.
const sameConnection = 2 * time.Second

// bothEnds merges the client's and the server's report of each connection into one row.
func bothEnds(flows []api.Flow) []api.Flow {
	var out []api.Flow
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
	for i := len(flows) - 1; i >= 0 && f.Time.Sub(flows[i].Time) <= sameConnection; i-- {
		o := flows[i]
		if o.Direction+f.Direction != "egressingress" && o.Direction+f.Direction != "ingressegress" {
			continue // reported by the same end, or already merged
		}
		if o.Client == f.Client && o.ClientIP == f.ClientIP && o.Server == f.Server && o.Protocol == f.Protocol && (o.Port == f.Port || o.ServerIP != f.ServerIP) {
			return i
		}
	}
	return -1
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
		out.Rule = client.Rule
		out.Event = client.Event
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
	var recent []api.Flow
	return func(f api.Flow) error {
		if i := otherEnd(recent, f); i >= 0 {
			known := strictness(recent[i]) >= strictness(f)
			if recent[i].Direction = "both"; known {
				return nil
			}
		} else if recent = append(recent, f); len(recent) > 1000 {
			recent = slices.Clone(recent[500:])
		}
		return show(f)
	}
}
