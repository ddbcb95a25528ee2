package alert

import (
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Kind is what an alert is about.
type Kind string

// Each says how severe it is, and what happened; the manual has these comments.
const (
	DeniedBy         Kind = "denied"            // medium, high to a metadata address, low in mode alert, for late answers and expired DNS names: policy denies a connection, or would deny it
	NewEdge          Kind = "new-edge"          // medium, high to a metadata address: a service that has left mode learn connects where no policy applies and where it never did before
	PortScan         Kind = "port-scan"         // high: a client tries many ports where nothing listens, however slowly
	DNSTunnel        Kind = "dns-tunnel"        // high: a workload sends data to a domain in the names that it asks for
	LateralMovement  Kind = "lateral-movement"  // high: a workload that somebody newly reached newly calls others
	Beaconing        Kind = "beacon"            // high: a workload calls an outside host at regular intervals, as malware does that waits for orders
	ProtocolMismatch Kind = "protocol-mismatch" // high: an edge speaks another protocol than always before, such as SSH on PostgreSQL's port
	NewDestination   Kind = "new-destination"   // medium: a service that may call any outside host calls a new one, which it hardly ever does
	Volume           Kind = "volume"            // medium: a workload sends far more than its service ever did
	Spoof            Kind = "spoof"             // high, medium if it passed and impersonates no workload or node: a frame with a foreign source, a router advertisement or a redirect
	RawSocket        Kind = "raw-socket"        // high: the guard dropped a frame that went round the rules in the namespace
	Tamper           Kind = "tamper"            // medium to critical: somebody changed nftables, interfaces, routes or sysctls in a workload's namespace
	Shadow           Kind = "shadow"            // low: a shadow policy would deny a connection
	Expired          Kind = "expired"           // low: a rule reached the time of its field expires
	Bound            Kind = "bound"             // high: a workload reached maxEntries, or its memory of peers is full; its rules stay as they are
	Cluster          Kind = "cluster"           // high or critical: a member wrote what it may not, or two nodes claim one address; it was refused
	State            Kind = "state"             // critical: the stored state was damaged and set aside; policies, modes and workloads come from copies, history and learned edges are lost
)

// Kinds are all of them.
var Kinds = []Kind{NewEdge, DeniedBy, PortScan, DNSTunnel, NewDestination, ProtocolMismatch, LateralMovement, Beaconing, Volume, Spoof, RawSocket, Tamper, Shadow, Expired, Bound, Cluster, State}

// Severity orders alerts.
type Severity string

const (
	Low      Severity = "low"
	Medium   Severity = "medium"
	High     Severity = "high"
	Critical Severity = "critical"
)

// Severities are all of them, the worst last.
var Severities = []Severity{Low, Medium, High, Critical}

// rank is how bad a severity is, from 1; 0 is none of them.
func (s Severity) rank() int {
	return map[Severity]int{Low: 1, Medium: 2, High: 3, Critical: 4}[s]
}

// AtLeast says whether s is as bad as another severity, or worse.
func (s Severity) AtLeast(other Severity) bool { return s.rank() >= other.rank() }

// Party is one end of what happened.
type Party struct {
	Service  string     `json:"service"`            // "namespace/name", "node", "dns", "world" or a network's name
	Workload string     `json:"workload,omitempty"` // "namespace/pod"
	Addr     netip.Addr `json:"ip"`                 // its address
	Name     string     `json:"name,omitempty"`     // DNS name under which the client knows the address, the first of several

	Process *flow.Process `json:"process,omitempty"` // of the client, that opened the connection: command without arguments, pid, user, image; of several, the first
}

// Alert is one JSON line.
type Alert struct {
	Time     time.Time         `json:"time"`               // when it was sent
	Kind     Kind              `json:"kind"`               // one of the kinds above
	Severity Severity          `json:"severity"`           // low, medium, high or critical
	Client   Party             `json:"client"`             // who did it
	Server   Party             `json:"server"`             // to whom, with the keys of client; of several, the first
	Protocol identity.Protocol `json:"protocol,omitempty"` // TCP, UDP, SCTP or ICMP
	Port     uint16            `json:"port,omitempty"`     // of the server; the type of ICMP
	Verdict  policy.Verdict    `json:"verdict"`            // deny: it was stopped; alert: let through, policy would deny; allow: let through
	Reason   string            `json:"reason"`             // a sentence: why this is odd
	Breaks   string            `json:"breaks,omitempty"`   // policy or baseline it breaks: "policy default/cartservice", "baseline default/cartservice"
	Advice   string            `json:"advice,omitempty"`   // what to do
	Count    uint64            `json:"count"`              // how often it happened, at least 1
	First    time.Time         `json:"first"`              // when it happened first
	Last     time.Time         `json:"last"`               // and last
	Ports    int               `json:"ports,omitempty"`    // port-scan: distinct (server, port) tried
	Node     string            `json:"node"`               // that noticed it

	Title     string   `json:"title,omitempty"`     // in a few words, for a pager: "shop/web → shop/db TCP/5432: stopped"
	ID        string   `json:"id,omitempty"`        // short, and the same for all that one client did, on every node and after a restart
	Technique string   `json:"technique,omitempty"` // of MITRE ATT&CK, if it is an attack: "T1046"
	Details   *Details `json:"details,omitempty"`   // what is behind it

	cause  string // what equal alerts have in common, where that is not the reason
	why    string // what alerts about different things of one sort have in common
	known  bool   // see Edge
	until  string // see Edge
	repeat bool   // counts what was told when it began; it begins nothing

	evidence float64 // that the client scans, see ScanTest
}

// Details is what is behind an alert.
type Details struct {
	Version   string    `json:"version,omitempty"`   // of the client's service, where its labels tell
	Workloads []string  `json:"workloads,omitempty"` // clients that did it, the first of them
	Edges     []Edge    `json:"edges,omitempty"`     // by the time at which they were first met
	Frames    []Frame   `json:"frames,omitempty"`    // spoof: the frames by source and destination
	More      int       `json:"more,omitempty"`      // connections beyond the bound of edges
	Acked     time.Time `json:"acked,omitzero"`      // when somebody took notice
	Muted     time.Time `json:"muted,omitzero"`      // until when nothing is sent

	Responses []Response `json:"responses,omitempty"` // what was done about it by itself

	// its own ID, where the alert has that of what another service began
	ClientID string `json:"clientID,omitempty"`
}

// Response is something that a response rule did, or would do.
type Response struct {
	Time time.Time `json:"time"`
	Text string    `json:"text"`
}

// Edge is connections of one service to one server port.
type Edge struct {
	Client   string            `json:"client,omitempty"`  // a service, where it is not the alert's
	Server   string            `json:"server"`            // a service, or an address
	Name     string            `json:"name,omitempty"`    // DNS name of that address
	Protocol identity.Protocol `json:"protocol"`          // as above
	Port     uint16            `json:"port"`              // as above
	Verdict  policy.Verdict    `json:"verdict"`           // as above
	Count    uint64            `json:"count"`             // how often
	First    time.Time         `json:"first"`             // when first
	Last     time.Time         `json:"last"`              // and last
	Reason   string            `json:"reason"`            // a sentence: why this is odd
	Known    bool              `json:"known,omitempty"`   // the service did it while it learned
	Process  *flow.Process     `json:"process,omitempty"` // that opened the connection
	Passed   time.Time         `json:"passed,omitzero"`   // since when policies and modes let it pass again

	AppProtocol string `json:"appProtocol,omitempty"` // that is spoken: "TLS", "PostgreSQL"
	Until       string `json:"until,omitempty"`       // the change of policies or modes until which it passed, and what undoes that

	closed bool // it passed again for a while, and was not seen since

	by [3]uint64 // counts by the end that reported, by policy.Direction; 0 for none
}
