package alert

import (
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Kind is the type of an alert.
type Kind string

// Each comment has the form "severity: meaning" and is published in docs/reference/alerts.md.
const (
	DeniedBy         Kind = "denied"            // medium; high for a metadata address; low in alert mode and for late replies or expired DNS names, unless working traffic is cut: policy denies a connection, or would deny it
	NewEdge          Kind = "new-edge"          // medium; high for a metadata address or a foreign program: a service that has finished learning makes a new connection that no policy covers, or a program that was not in the image makes an allowed one
	PortScan         Kind = "port-scan"         // high: a client probes many closed ports, at any rate, or sweeps many that policy denies
	DNSTunnel        Kind = "dns-tunnel"        // high: a workload encodes data in its DNS queries
	DeniedLookup     Kind = "denied-lookup"     // medium; low if it passed; high for many names under one domain: policy denies a DNS lookup, or would deny it
	LateralMovement  Kind = "lateral-movement"  // high: a workload connects to new servers shortly after a new client connected to it
	Beaconing        Kind = "beacon"            // high: a workload connects to an external host at regular intervals, like command-and-control traffic
	ProtocolMismatch Kind = "protocol-mismatch" // high: a call changes its application protocol, such as SSH on PostgreSQL's port
	NewDestination   Kind = "new-destination"   // medium: a service with unrestricted internet access and stable destinations connects to a new host
	Volume           Kind = "volume"            // medium: a workload sends far more than its service ever did
	Spoof            Kind = "spoof"             // high, medium if it passed and impersonates no workload or node: a frame with a foreign source, a router advertisement or a redirect
	RawSocket        Kind = "raw-socket"        // high: the guard dropped a frame that bypassed the rules in the namespace
	Tamper           Kind = "tamper"            // medium to critical; low when it is learned: a process changed nftables, interfaces, routes or sysctls in a workload's namespace
	Shadow           Kind = "shadow"            // low: a shadow policy would deny a connection
	Expired          Kind = "expired"           // low: a rule expired
	Bound            Kind = "bound"             // high: a workload exceeded maxEntries, or its record of peers is full; low if a reply set stays full
	Cluster          Kind = "cluster"           // high or critical: an unauthorized update from a member, or a conflicting address claim, was rejected, or a concurrent change was lost
	State            Kind = "state"             // critical: the stored state was damaged and set aside; policies, modes and workloads come from copies, the policy history and learned calls are lost
	DaemonDown       Kind = "daemon-down"       // high; medium for a past downtime without a refused start or the emergency switch: the workloads of a node have had no daemon for a minute, or the daemon is back after that, after refused starts or after a restart by systemd's watchdog
	Unprotected      Kind = "unprotected"       // high: a service runs with less protection than it had, or under another name without it, and no command declared that; medium: a new service is the only unrestricted one of its namespace or project
	Emergency        Kind = "emergency"         // high: a user turned on the emergency switch; the alert stays open until the switch is lifted
	InvalidConfig    Kind = "invalid-config"    // high: the configuration is invalid, so the daemon runs with its last valid one; the alert stays open until it starts with a valid one
)

// Kinds lists all kinds.
var Kinds = []Kind{
	NewEdge, DeniedBy, PortScan, DNSTunnel, NewDestination, ProtocolMismatch, LateralMovement, Beaconing, Volume,
	Spoof, RawSocket, Tamper, Shadow, Expired, Bound, Cluster, State, DeniedLookup, DaemonDown, Unprotected,
	Emergency, InvalidConfig,
}

// Severity orders alerts.
type Severity string

const (
	Low      Severity = "low"
	Medium   Severity = "medium"
	High     Severity = "high"
	Critical Severity = "critical"
)

// Severities lists all severities in ascending order.
var Severities = []Severity{Low, Medium, High, Critical}

// rank returns the position of a severity, from 1, or 0 if it is invalid.
func (s Severity) rank() int {
	return map[Severity]int{Low: 1, Medium: 2, High: 3, Critical: 4}[s]
}

// AtLeast reports whether s is at least as severe as other.
func (s Severity) AtLeast(other Severity) bool { return s.rank() >= other.rank() }

// Party is the source or the destination of an event.
type Party struct {
	Service  string     `json:"service"`            // "namespace/name", "node", "dns", "world" or a network's name
	Workload string     `json:"workload,omitempty"` // "namespace/pod"
	Addr     netip.Addr `json:"ip"`                 // IP address
	Name     string     `json:"name,omitempty"`     // first DNS name that the client resolved to this address

	DisplayName string `json:"displayName,omitempty"` // "project/name" or the name of a container, if text for people uses that instead of service
	RunOf       string `json:"runOf,omitempty"`       // a job; set if the client's name suggests that it is a single run of that job

	Process *flow.Process `json:"process,omitempty"` // first client process that opened a connection: command without arguments, pid, user, image, notInImage, and sidecar for a container that shares the network of the workload
}

// Alert reports suspicious events of one client. It is delivered as one line of JSON.
type Alert struct {
	Time     time.Time         `json:"time"`               // when it was sent
	Kind     Kind              `json:"kind"`               // alert kind, such as "denied"
	Severity Severity          `json:"severity"`           // low, medium, high or critical
	Client   Party             `json:"client"`             // source of the event
	Server   Party             `json:"server"`             // first destination; has the same keys as client
	Protocol identity.Protocol `json:"protocol,omitempty"` // TCP, UDP, SCTP or ICMP
	Port     uint16            `json:"port,omitempty"`     // server port, or ICMP type
	Verdict  policy.Verdict    `json:"verdict"`            // deny: it was blocked; alert: let through, policy would deny; allow: let through
	Reason   string            `json:"reason"`             // explanation of the event
	Breaks   string            `json:"breaks,omitempty"`   // violated policy or baseline: "policy default/cartservice", "baseline default/cartservice"
	Violated string            `json:"violated,omitempty"` // name of the first policy or the baseline in breaks: "default/cartservice"
	Advice   string            `json:"advice,omitempty"`   // recommended action
	Fix      string            `json:"fix,omitempty"`      // denied: the addition to a policy that allows the first connection, if one does
	Count    uint64            `json:"count"`              // number of events, at least 1
	First    time.Time         `json:"first"`              // time of the first event
	Last     time.Time         `json:"last"`               // time of the last event
	Ports    int               `json:"ports,omitempty"`    // port-scan: distinct (server, port) tried
	Node     string            `json:"node"`               // node that observed the event

	Title     string   `json:"title,omitempty"`     // short summary for a pager: "shop/web → shop/db TCP/5432: blocked"
	ID        string   `json:"id,omitempty"`        // short ID shared by the alerts of one client, except for outages and later episodes; stable across nodes and restarts
	Technique string   `json:"technique,omitempty"` // possible MITRE ATT&CK technique, such as "T1046"
	Details   *Details `json:"details,omitempty"`   // the aggregated events and the alert's state

	foldKey string // deduplication key; if empty, Reason is used
	why     string // distinguishes alerts of the same kind for rate limiting
	repeat  bool   // only adds to the count of an event that was already reported; never starts a new alert

	remedy remedy // the typed form of Advice; zero if it suggests no command, or the alert was decoded

	edge Edge // the fields of its connection that an Alert lacks; edgeOf adds the others

	closedPort bool // the server is a workload that does not listen on the port

	evidence float64 // evidence that the client is scanning, as a log-likelihood ratio; see [ScanTest]

	processStarted time.Time // see [Case.ProcessStarted]
}

// Details has the events that an alert aggregates, and its state.
type Details struct {
	Version   string    `json:"version,omitempty"`   // version of the client service, from its labels
	Workloads []string  `json:"workloads,omitempty"` // the first client workloads involved
	Edges     []Edge    `json:"edges,omitempty"`     // connections, in order of first appearance
	Frames    []Frame   `json:"frames,omitempty"`    // spoof: the frames by source and destination
	More      int       `json:"more,omitempty"`      // number of connections omitted from edges because of its limit
	Acked     time.Time `json:"acked,omitzero"`      // time of acknowledgement
	Muted     time.Time `json:"muted,omitzero"`      // time at which the mute ends

	FirstLetThrough time.Time `json:"firstLetThrough,omitzero"` // if only some events were blocked: time of the first that was not
	LastLetThrough  time.Time `json:"lastLetThrough,omitzero"`  // time of the last such event; verdict applies only to those

	Began time.Time `json:"began,omitzero"` // daemon-down, as reported by another node: when that node noticed the outage
	Ended time.Time `json:"ended,omitzero"` // daemon-down, as reported by another node: when the daemon was found to be back

	Cause     string     `json:"cause,omitempty"`     // denied: the change of policies or modes that cut these connections
	Episode   string     `json:"episode,omitempty"`   // the event that opened this alert, which distinguishes it from earlier alerts of the same client or about the same state
	Scan      string     `json:"scan,omitempty"`      // ID of the possible scan that it is part of; set if it began with a port where nothing listens
	Sweep     bool       `json:"sweep,omitempty"`     // port-scan: many of the ports listen, and policy denies them
	Changes   []string   `json:"changes,omitempty"`   // the changes of its network or programs that can be allowed for the service
	Responses []Response `json:"responses,omitempty"` // automatic responses
	Affected  []string   `json:"affected,omitempty"`  // unprotected: one service of each namespace that has lost protection, for at most 100 namespaces
	Commands  []string   `json:"commands,omitempty"`  // the advised commands that allow or deny its calls, show the alert, or quarantine its workloads

	// each suggested command with its purpose and its calls or services, the narrowest remedy first
	Advice []advice.Advice `json:"advice,omitempty"`

	BeginsIncident bool `json:"beginsIncident,omitempty"` // alerts of other clients have its ID too
	ByNodeRule     bool `json:"byNodeRule,omitempty"`     // the built-in rule for the node allowed a call, so the advice does not deny it
	Undeniable     bool `json:"undeniable,omitempty"`     // "bulkhead deny" would be refused, so the advice omits it; of several outside clients, that concerns the first

	// the alert's own ID; set if ID is that of an incident that another service or an earlier alert started
	ClientID string `json:"clientID,omitempty"`
}

// Response is an action that a response rule took, or would take.
type Response struct {
	Time time.Time `json:"time"`
	Text string    `json:"text"`

	QuarantineUntil time.Time `json:"quarantineUntil,omitzero"` // set if a user requests a quarantine
	Ordered         bool      `json:"ordered,omitempty"`        // that quarantine is stored apart from the alert, as in the list of quarantines

	Workload string    `json:"workload,omitempty"` // whose quarantine a response rule has begun or ended
	Until    time.Time `json:"until,omitzero"`     // the deadline of that quarantine; zero if it has ended
}

// Edge aggregates the connections of one service to one port of a server.
type Edge struct {
	Client   string            `json:"client,omitempty"`  // client service, if it differs from the alert's
	Server   string            `json:"server"`            // a service, or an address
	Name     string            `json:"name,omitempty"`    // DNS name of that address
	Protocol identity.Protocol `json:"protocol"`          // as above
	Port     uint16            `json:"port"`              // as above
	Verdict  policy.Verdict    `json:"verdict"`           // as above
	Count    uint64            `json:"count"`             // number of connections
	First    time.Time         `json:"first"`             // time of the first event
	Last     time.Time         `json:"last"`              // time of the last event
	Reason   string            `json:"reason"`            // explanation of the event
	Known    bool              `json:"known,omitempty"`   // the call was observed during learning
	Process  *flow.Process     `json:"process,omitempty"` // process that opened the connection
	Passed   time.Time         `json:"passed,omitzero"`   // time since which the connection is allowed again

	FirstLetThrough time.Time `json:"firstLetThrough,omitzero"` // as in details
	LastLetThrough  time.Time `json:"lastLetThrough,omitzero"`  // as in details

	AppProtocol string `json:"appProtocol,omitempty"` // application protocol: "TLS", "PostgreSQL"
	SharedWith  string `json:"sharedWith,omitempty"`  // the allowed name whose address let this denied name pass
	Until       string `json:"until,omitempty"`       // for a call that was allowed until a change of policy: that change, and the command that reverts it
	Change      string `json:"change,omitempty"`      // that change without the command; the same on all nodes

	Quarantined  bool `json:"quarantined,omitempty"`  // a quarantine blocked its latest connection
	DeniedByRule bool `json:"deniedByRule,omitempty"` // a Deny rule matched its latest connection
	NameMissed   bool `json:"nameMissed,omitempty"`   // the client may have looked up the address while no daemon read the DNS responses

	AlsoQuarantined bool `json:"alsoQuarantined,omitempty"` // the client's policy denied its latest connection, and its server was in quarantine too

	DisplayName string `json:"displayName,omitempty"` // of server, as in client

	Clients Addresses `json:"clients,omitempty"` // the first outside clients

	admitted Addresses // the addresses in Clients that the current policies allow
	closed   bool      // the edge was allowed for a while and is denied again, but no connection has been denied yet

	causeEnded bool // the event was reported after the rules had changed, so it does not tell which of them blocked it

	by [3]uint64 // connection counts, indexed by the policy.Direction of the reporting end (0 if unknown)
}
