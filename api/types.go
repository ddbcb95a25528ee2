package api

import (
	"encoding/json"
	"time"
)

// DefaultSocket is the default path of the daemon's socket.
const DefaultSocket = "/run/bulkhead/api.sock"

// Paths of the API. With ?follow=true, the response is a stream of server-sent events with one JSON object each.
const (
	PathStatus    = "/v1/status"    // GET Status
	PathWorkloads = "/v1/workloads" // GET []Workload
	PathRules     = "/v1/rules"     // GET ?workload=ID|ns/name: text/plain nft syntax, addresses named; ?guard=true too
	PathFlows     = "/v1/flows"     // GET []Flow, newest last; ?follow, ?service, ?verdict, ?limit (FlowQuery)
	PathGraph     = "/v1/graph"     // GET Graph; ?at: as it was known at that time
	PathPolicies  = "/v1/policies"  // GET []Policy; POST ApplyRequest: ApplyResult; DELETE ?kind=&namespace=&name=
	PathGenerate  = "/v1/generate"  // GET ?namespace=&service=&format=native|kubernetes&open-silent=true: text/yaml
	PathPreview   = "/v1/preview"   // POST ApplyRequest: Preview, nothing changes
	PathHistory   = "/v1/history"   // GET []Generation, newest first; ?generation gives that one with all its changes, ?limit
	PathConfirm   = "/v1/confirm"   // POST ConfirmRequest: Pending, the confirmed change
	PathModes     = "/v1/modes"     // GET []ServiceMode; PUT ServiceMode (Service "*": all services and the default)
	PathAlerts    = "/v1/alerts"    // GET []alert.Alert as JSON (raw here: the plugin must not link alert); ?follow, ?kind, ?limit
	PathExplain   = "/v1/explain"   // POST ExplainRequest: Explanation
	PathCNI       = "/v1/cni"       // POST CNIRequest; 204, or Error
)

// Error is the body of every response that is not 2xx.
type Error struct {
	Status  int    `json:"-"`
	Code    string `json:"code"`              // one of the constants in errors.go
	Message string `json:"message"`           // a sentence, with file:line:column if applicable
	Details string `json:"details,omitempty"` // the cause
	Patch   string `json:"patch,omitempty"`   // from `kubectl bulkhead`: the refused change as YAML, to commit to Git
}

func (e *Error) Error() string {
	if e.Details == "" {
		return e.Message
	}
	return e.Message + ": " + e.Details
}

// CNIRequest is a command that the CNI plugin passes to the daemon.
type CNIRequest struct {
	Command       string            `json:"command"` // ADD, CHECK, DEL, GC, STATUS
	ContainerID   string            `json:"containerID,omitempty"`
	NetNS         string            `json:"netns,omitempty"` // path; empty for a DEL without one
	IfName        string            `json:"ifName,omitempty"`
	Args          map[string]string `json:"args,omitempty"` // CNI_ARGS, parsed
	Network       string            `json:"network,omitempty"`
	RuntimeConfig json.RawMessage   `json:"runtimeConfig,omitempty"`
	Labels        map[string]string `json:"labels,omitempty"` // if the runtime included them in the request
	Interfaces    []CNIInterface    `json:"interfaces,omitempty"`
	Resolvers     []string          `json:"resolvers,omitempty"`        // dns.nameservers of prevResult and of the dns capability
	Valid         []CNIAttachment   `json:"validAttachments,omitempty"` // GC; always sent with GC, empty means none is valid
}

// CNIInterface is an interface of prevResult in the container's namespace, with its addresses.
type CNIInterface struct {
	Name     string   `json:"name"`
	MAC      string   `json:"mac,omitempty"`
	Host     string   `json:"host,omitempty"`  // the host's end of the veth as prevResult names it; the daemon verifies it
	Addrs    []string `json:"addrs,omitempty"` // "10.88.0.5/24"
	Gateways []string `json:"gateways,omitempty"`
}

// CNIAttachment is one of GC's cni.dev/valid-attachments.
type CNIAttachment struct {
	ContainerID string `json:"containerID"`
	IfName      string `json:"ifname"`
}

// Status is a summary of the daemon. In the scope of several nodes, its workloads, edges, counters and problems are
// those of all.
type Status struct {
	Version      string         `json:"version"`
	Node         string         `json:"node"`
	PID          int            `json:"pid"`
	Started      time.Time      `json:"started"`
	Kernel       string         `json:"kernel"`
	Workloads    int            `json:"workloads"`
	Services     int            `json:"services"`
	Policies     int            `json:"policies"`
	Edges        int            `json:"edges"`
	Modes        map[string]int `json:"modes"` // services per mode
	Counters     Counters       `json:"counters"`
	Warnings     []string       `json:"warnings,omitempty"`     // reasons for reduced protection, one sentence each
	PolicyErrors []string       `json:"policyErrors,omitempty"` // rejected files and stored policies, with their errors
	Generation   uint64         `json:"generation"`             // of policies and modes
	Shadows      int            `json:"shadows,omitempty"`      // policies that are evaluated but not enforced
	Pending      *Pending       `json:"pending,omitempty"`      // a change that waits for confirmation
	Expiring     []string       `json:"expiring,omitempty"`     // rules that end within a week, and quarantines
	Trials       []Trial        `json:"trials,omitempty"`       // that are running
	Cluster      *Members       `json:"cluster,omitempty"`      // nil: the node is alone
	Kubernetes   *Kubernetes    `json:"kubernetes,omitempty"`   // nil: no API server is configured
	Unchained    string         `json:"unchained,omitempty"`    // why new containers start without rules; also among the warnings
	CNIConfDir   string         `json:"cniConfDir,omitempty"`   // where the plugin must be chained, if configured
	CNIBinDirs   []string       `json:"cniBinDirs,omitempty"`   // where the runtime looks for plugins, if it reports that
	Unprotected  []Unprotected  `json:"unprotected,omitempty"`  // containers that ran without rules at the last check
	Role         string         `json:"role,omitempty"`         // of the caller: viewer, operator or root

	WarningDetails []Warning `json:"warningDetails,omitempty"` // describes Warnings; absent before v0.5.0

	CNIPluginMissing bool `json:"cniPluginMissing,omitempty"` // none of CNIBinDirs has bulkhead-cni

	Time                time.Time      `json:"time,omitzero"`                 // by the clock of the node
	Protection          map[string]int `json:"protection,omitempty"`          // running workloads by Protection.Status
	Emergency           *Emergency     `json:"emergency,omitempty"`           // nil: the emergency switch is off
	Degraded            []Workload     `json:"degraded,omitempty"`            // workloads with an error or without a guard; limited for each node
	ClockUnsynchronized bool           `json:"clockUnsynchronized,omitempty"` // of a cluster member
	OtherEngines        []OtherEngine  `json:"otherEngines,omitempty"`
	Nodes               []NodeStatus   `json:"nodes,omitempty"`   // in the scope of several nodes: each that answered, by name
	Missing             []MissingNode  `json:"missing,omitempty"` // the nodes that did not answer
}

// Counters has totals since the daemon started.
type Counters struct {
	Records      uint64 `json:"records"`      // flow log messages decoded
	Lost         uint64 `json:"lost"`         // flow log messages that the kernel could not deliver
	Malformed    uint64 `json:"malformed"`    // messages that did not decode
	Forged       uint64 `json:"forged"`       // messages from the container's own rules that imitate Bulkhead's
	Overflow     uint64 `json:"overflow"`     // new connections that did not fit into a full seen set
	Denied       uint64 `json:"denied"`       // connections denied
	WouldDeny    uint64 `json:"wouldDeny"`    // connections that mode alert let through
	Alerts       uint64 `json:"alerts"`       // alerts sent, after deduplication
	Transactions uint64 `json:"transactions"` // nftables transactions committed
}

// Workload is one row of `bulkhead workloads`.
type Workload struct {
	ID         string            `json:"id"`
	Namespace  string            `json:"namespace"`
	Name       string            `json:"name"`
	Service    string            `json:"service"`
	Node       string            `json:"node,omitempty"`
	Local      bool              `json:"local"`
	Mode       string            `json:"mode"` // as desired; Protection reports whether it is active
	Protection Protection        `json:"protection,omitzero"`
	Addrs      []string          `json:"addrs"`
	Labels     map[string]string `json:"labels"`

	ServiceAccount  string            `json:"serviceAccount,omitempty"`
	NamespaceLabels map[string]string `json:"namespaceLabels,omitempty"`
	Ports           []string          `json:"ports,omitempty"` // that its containers declare: "http=TCP/80", "UDP/53"
	HostNetwork     bool              `json:"hostNetwork,omitempty"`
	Operated        bool              `json:"operated,omitempty"` // an operator owns the pod directly, and recreates it
	Fronts          []Front           `json:"fronts,omitempty"`   // Kubernetes Services that select it

	NetNS     string    `json:"netns,omitempty"`
	Guarded   bool      `json:"guarded"`             // every interface has a guard on its host end
	Unguarded string    `json:"unguarded,omitempty"` // why it has no guard, if it could have one
	Isolated  []string  `json:"isolated"`            // "ingress", "egress"
	Entries   int       `json:"entries"`             // active allowed (peer, protocol, port)
	Denied    int       `json:"denied,omitempty"`    // active denied (peer, protocol, port)
	Since     time.Time `json:"since"`
	StartSeen bool      `json:"startSeen"`       // false: it was already running when the daemon found it
	Start     *Start    `json:"start,omitempty"` // in a cluster: the nodes that knew it when it started
	Applied   time.Time `json:"applied"`         // last transaction
	Error     string    `json:"error,omitempty"`

	Engine  string `json:"engine,omitempty"`  // "docker", or empty
	Restart string `json:"restart,omitempty"` // for Docker: the command that restarts it and the containers that share its network

	UnguardedCause string `json:"unguardedCause,omitempty"` // Unguarded, in a text that workloads can share
}

// Front is a Kubernetes Service in the namespace of the workloads that it selects.
type Front struct {
	Name     string            `json:"name"`
	Selector map[string]string `json:"selector"`
	Addrs    []string          `json:"addrs"`
	Ports    []string          `json:"ports"` // Service port and target port: "http=TCP/80 to 8080", "TCP/80 to http"
}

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
	Event       string    `json:"event"`                 // birth, denied, ended, spoof, raw
	AppProtocol string    `json:"appProtocol,omitempty"` // the detected application protocol; see Edge
	Process     *Process  `json:"process,omitempty"`     // of the client, for new, unusual or denied connections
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

	Generation *uint64  `json:"generation,omitempty"` // for an earlier time: the generation against which the edges are evaluated
	Notes      []string `json:"notes,omitempty"`      // for an earlier time: the history that is no longer available

	Missing []MissingNode `json:"missing,omitempty"` // nodes whose recent connections and active rules are unknown
}

// GraphNode is one service or named peer.
type GraphNode struct {
	Name      string `json:"name"`
	Kind      string `json:"kind"` // service, node, dns, world, network
	Workloads int    `json:"workloads"`
	Mode      string `json:"mode,omitempty"`

	Protection Protection `json:"protection,omitzero"` // of a service with running workloads

	HostNetwork bool `json:"hostNetwork,omitempty"` // a service whose connections appear as those of its nodes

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
}

// ServiceMode is a service's mode.
type ServiceMode struct {
	Service   string   `json:"service"` // "namespace/name", "*" for all and the default
	Mode      string   `json:"mode"`
	Isolated  []string `json:"isolated,omitempty"`
	Workloads int      `json:"workloads,omitempty"`
	Warnings  []string `json:"warnings,omitempty"`
	Token     string   `json:"token,omitempty"` // in a request; see ApplyRequest.Token

	Application string `json:"application,omitempty"` // "namespace/name" from the application label, if that name also selects the service
	Project     string `json:"project,omitempty"`     // its Compose project, Swarm stack or Nomad job
	ByCommand   bool   `json:"byCommand,omitempty"`   // the nodes store the mode, so it overrides Kubernetes and the configuration

	Protection  Protection `json:"protection,omitzero"`   // absent if no workload runs
	Unconfirmed int        `json:"unconfirmed,omitempty"` // workloads that are unconfirmed or have no rules

	Nodes []NodeForce `json:"nodes,omitempty"` // in the output of bulkhead mode --all learn: whether it is active on the other nodes
}

// ExplainRequest requests the verdict for a connection. Each end is namespace/service, namespace/workload, "node",
// "dns", or an address.
type ExplainRequest struct {
	Client   string `json:"client"`
	Server   string `json:"server"`
	Protocol string `json:"protocol"`
	Port     uint16 `json:"port"`
	PortName string `json:"portName,omitempty"`
}

// Explanation is a verdict with its reasons.
type Explanation struct {
	Verdict string      `json:"verdict"`          // the effect on the packet: allow, alert or deny
	Policy  string      `json:"policy"`           // the verdict of the policies, regardless of modes: allow or deny
	OnDeny  string      `json:"onDeny,omitempty"` // the action of a denial: "reject" or "drop"
	Client  string      `json:"client"`
	Server  string      `json:"server"`
	Egress  ExplainSide `json:"egress"`
	Ingress ExplainSide `json:"ingress"`
	Seen    *Edge       `json:"seen,omitempty"`
	Notes   []string    `json:"notes,omitempty"` // about Service backends, named ports and protection

	Unconfirmed bool `json:"unconfirmed,omitempty"` // a node has not confirmed its rules, so the packet may have another fate; see the notes

	OtherEngines []OtherEngine `json:"otherEngines,omitempty"` // that deny a connection which Bulkhead lets pass; see the notes
}

// ExplainSide is the decision at one end of a connection.
type ExplainSide struct {
	Workload string   `json:"workload,omitempty"`
	Mode     string   `json:"mode,omitempty"`
	Isolated bool     `json:"isolated"`
	Verdict  string   `json:"verdict"`
	Rule     string   `json:"rule,omitempty"`
	Reason   string   `json:"reason"`
	OnDeny   string   `json:"onDeny,omitempty"`   // the action of a denial: "reject" or "drop"; offline, only if a policy sets it
	Policies []string `json:"policies,omitempty"` // that select this end in this direction

	Protection Protection `json:"protection,omitzero"` // of the workload

	Rules []ExplainRule `json:"rules,omitempty"` // that decide, match or nearly match
	Fix   *ExplainFix   `json:"fix,omitempty"`   // one change that would allow a denied connection
}

// ExplainRule describes how one rule matches a connection.
type ExplainRule struct {
	Rule   string `json:"rule"`             // "shop/cart ingress[0]"
	Source string `json:"source,omitempty"` // "shop.yaml:14:5"
	Action string `json:"action"`           // allow, deny or pass
	Match  string `json:"match"`            // decides, matches, or near
	Why    string `json:"why"`
}

// ExplainFix is one change to a policy.
type ExplainFix struct {
	Text string `json:"text"`
	YAML string `json:"yaml,omitempty"`
}
