package api

import (
	"time"
)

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
	Expiring     []string       `json:"expiring,omitempty"`     // rules that end within a week, and all quarantines
	Quarantines  []string       `json:"quarantines,omitempty"`  // that users have set, one sentence each
	Trials       []Trial        `json:"trials,omitempty"`       // that are running
	Cluster      *Members       `json:"cluster,omitempty"`      // nil: the node is alone
	Kubernetes   *Kubernetes    `json:"kubernetes,omitempty"`   // nil: no API server is configured
	Unchained    string         `json:"unchained,omitempty"`    // why new containers start without rules; also among the warnings
	CNIConfDir   string         `json:"cniConfDir,omitempty"`   // where the CNI plugin must be chained, if configured
	CNIBinDirs   []string       `json:"cniBinDirs,omitempty"`   // where the runtime looks for CNI plugins, if it reports that
	Unprotected  []Unprotected  `json:"unprotected,omitempty"`  // containers that ran without rules at the last check
	Role         string         `json:"role,omitempty"`         // of the caller: viewer, operator or root

	Containers bool `json:"containers,omitempty"` // the workloads are the containers of an engine, and there are no namespaces

	WarningDetails []Warning `json:"warningDetails,omitempty"` // describes Warnings; absent before v0.5.0

	KernelNotes []string `json:"kernelNotes,omitempty"` // missing features of the kernel that only some workloads need

	CNIPluginMissing bool     `json:"cniPluginMissing,omitempty"` // none of CNIBinDirs has bulkhead-cni
	CNIPlugins       []string `json:"cniPlugins,omitempty"`       // the chain that the runtime had loaded at the last check, if it reports that

	Attachment       string `json:"attachment,omitempty"`       // how new pods get their rules: chain or nri; empty if they get none, or the node runs no pods
	AttachmentReason string `json:"attachmentReason,omitempty"` // with nri: why the CNI plugin is not chained
	NRI              bool   `json:"nri,omitempty"`              // the daemon is registered with the runtime's NRI, whether or not pods need that

	WithoutDaemon string `json:"withoutDaemon,omitempty"` // what new containers do if the daemon goes down now: start or wait; empty if that is not known

	Time                time.Time      `json:"time,omitzero"`                 // by the clock of the node
	Protection          map[string]int `json:"protection,omitempty"`          // running workloads by Protection.Status
	Emergency           *Emergency     `json:"emergency,omitempty"`           // nil: the emergency switch is off
	Degraded            []Workload     `json:"degraded,omitempty"`            // workloads with an error or without a guard; limited for each node
	ClockUnsynchronized bool           `json:"clockUnsynchronized,omitempty"` // of a cluster member
	OtherEngines        []OtherEngine  `json:"otherEngines,omitempty"`
	Nodes               []NodeStatus   `json:"nodes,omitempty"`   // in the scope of several nodes: each that answered, by name
	Missing             []MissingNode  `json:"missing,omitempty"` // the nodes that did not answer

	Down          []DownNode     `json:"down,omitempty"`          // those of Missing that have workloads
	FailingStarts []FailingStart `json:"failingStarts,omitempty"` // containers that Bulkhead keeps from starting
}

// The values of [Status.Attachment].
const (
	AttachmentChain = "chain" // the runtime calls bulkhead-cni, which follows its failure policy while the daemon is down
	AttachmentNRI   = "nri"   // the runtime asks the daemon; pods start open while it is down, unless the runtime requires it
)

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

	// These count DNS lookups. Repeats of a name within about a second count once.

	DeniedLookups    uint64 `json:"deniedLookups,omitempty"`
	WouldDenyLookups uint64 `json:"wouldDenyLookups,omitempty"`
}
