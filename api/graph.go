package api

import (
	"time"
)

// Flow is one row of `bulkhead flows`: a connection, or several aggregated ones.
type Flow struct {
	Time        time.Time `json:"time"`
	Direction   string    `json:"direction"`
	Workload    string    `json:"workload"`       // namespace/name of the workload that reported
	Node        string    `json:"node,omitempty"` // of that workload
	Client      string    `json:"client"`         // service, "node", "dns", network or address
	ClientIP    string    `json:"clientIP"`
	Server      string    `json:"server"`
	ServerIP    string    `json:"serverIP"`
	Name        string    `json:"serverName,omitempty"` // DNS name under which the client knows the server's address
	Protocol    string    `json:"protocol"`
	Port        uint16    `json:"port"`
	Verdict     string    `json:"verdict"`
	OnDeny      string    `json:"onDeny,omitempty"` // the action of a denial: "reject" or "drop"
	Rule        string    `json:"rule,omitempty"`   // the deciding rule
	Count       uint64    `json:"count"`
	Event       string    `json:"event"`                 // birth, denied, ended, spoof, raw, or lookup, whose Protocol is also lookup
	AppProtocol string    `json:"appProtocol,omitempty"` // the detected application protocol; see Edge
	Process     *Process  `json:"process,omitempty"`     // of the client, for new, unusual or denied connections

	ClientWorkload string `json:"clientWorkload,omitempty"` // namespace/name
	ServerWorkload string `json:"serverWorkload,omitempty"` // likewise; empty for a Service address
	Backend        string `json:"backend,omitempty"`        // the service behind a Service address, if it differs from Server
	BackendPort    uint16 `json:"backendPort,omitempty"`    // its port, if it differs from Port
	Mode           string `json:"mode,omitempty"`           // of the reporting workload
	Policies       string `json:"policies,omitempty"`       // that of Rule, or those that isolate the workload; separated by commas
	Estimated      bool   `json:"estimated,omitempty"`      // Count and the times come from counters that are read periodically

	// The remaining fields are set only in [Records], where Time is that of the first connection.
	Open      bool      `json:"open,omitempty"`     // an established connection was found; Count has only new ones
	Folded    bool      `json:"folded,omitempty"`   // a sum over ports or peers, whose fields are then empty
	Change    uint64    `json:"change,omitempty"`   // the Number of the [RecordedChange] on Node that led to Verdict
	ChangedAt time.Time `json:"changedAt,omitzero"` // its Time; zero if no recorded change did
	Last      time.Time `json:"last,omitzero"`
}

// FlowQuery filters flows. The zero value selects all recent ones.
type FlowQuery struct {
	Service string // flows with this service at either end
	Verdict string // allow, alert or deny
	Limit   int    // the number of newest flows, or of past flows when following; 0 is the daemon's default
}

// Graph is the service graph.
type Graph struct {
	Nodes []GraphNode `json:"nodes"`
	Edges []Edge      `json:"edges"`

	Generation *uint64  `json:"generation,omitempty"` // for an earlier time: the generation that it was evaluated with
	Notes      []string `json:"notes,omitempty"`      // for an earlier time: the gaps in the history

	Missing []MissingNode `json:"missing,omitempty"` // nodes whose recent connections and active rules are unknown
}

// GraphNode is one service or named peer.
type GraphNode struct {
	Name        string `json:"name"`
	Kind        string `json:"kind"`                  // service, node, dns, world, network
	DisplayName string `json:"displayName,omitempty"` // see Service.DisplayName
	Workloads   int    `json:"workloads"`
	Mode        string `json:"mode,omitempty"`

	Protection Protection `json:"protection,omitzero"` // of a service with running workloads

	Quarantined int `json:"quarantined,omitempty"` // the number of its running workloads that are in quarantine

	HostNetwork bool `json:"hostNetwork,omitempty"` // a service whose connections appear as those of its nodes
	// RestrictsLookups is set for a service whose workloads can resolve only the outside names that policy lists.
	RestrictsLookups bool `json:"restrictsLookups,omitempty"`

	// A pointer keeps GraphNode comparable.

	Nodes *[]string `json:"nodes,omitempty"` // that such a service runs on, or that an external address now belongs to
}

// Edge aggregates the flows with the same client service, server service, protocol and port.
type Edge struct {
	Client   string    `json:"client"`
	Server   string    `json:"server"`
	Protocol string    `json:"protocol"`
	Port     uint16    `json:"port"`
	First    time.Time `json:"first"`
	Last     time.Time `json:"last"`
	Count    uint64    `json:"count"`
	Bytes    uint64    `json:"bytes"`
	Denied   uint64    `json:"denied"`
	Clients  []string  `json:"clients"` // observed workloads, as "namespace/name"; limited
	Servers  []string  `json:"servers"`
	VIP      string    `json:"vip,omitempty"`     // the Service address that was called, if any: "10.96.0.7:80"
	Names    []string  `json:"names,omitempty"`   // DNS names by which clients resolved an external address
	Process  *Process  `json:"process,omitempty"` // the first known process that opened it

	AppProtocol string `json:"appProtocol,omitempty"` // detected: TLS, HTTP, HTTP/2, gRPC, DNS, Redis, PostgreSQL, MySQL, MongoDB, Kafka, AMQP or SSH
	SNI         string `json:"sni,omitempty"`         // the TLS server name that the client requested

	// Acknowledged is set if it was blocked, and has not occurred since its alert was acknowledged.
	Acknowledged bool `json:"acknowledged,omitempty"`

	// Verdict is the current verdict, as one of the Verdict constants. It is set only in the graph, and is empty if too
	// little is known about one end.
	Verdict string `json:"verdict,omitempty"`
}

// Verdicts of an edge.
const (
	VerdictAllow = "allow" // a policy allows it
	VerdictOpen  = "open"  // it passes, because no policy selects its ends
	VerdictHeld  = "held"  // it passes, and waits for a decision: see Review
	VerdictAlert = "alert" // policy denies it, and the modes let it pass
	VerdictDeny  = "deny"  // it is blocked
)

// Process describes the process that opened a connection, as far as it is known. Its fields are untrusted text.
type Process struct {
	Command string `json:"command,omitempty"` // path of the executable in the container; empty if the process had exited
	PID     int    `json:"pid,omitempty"`     // on the node
	User    string `json:"user,omitempty"`
	Image   string `json:"image,omitempty"`

	Container string `json:"container,omitempty"` // its name, if it is in the node's network
	Sidecar   string `json:"sidecar,omitempty"`   // name of its container, if that shares the network of another

	NotInImage string `json:"notInImage,omitempty"` // why the program is not the image's: written, deleted or memory
}
