package api

import (
	"time"
)

// Workload is one row of `bulkhead workloads`.
type Workload struct {
	ID         string            `json:"id"`
	Namespace  string            `json:"namespace"`
	Name       string            `json:"name"`
	Service    string            `json:"service"`
	Node       string            `json:"node,omitempty"`
	Local      bool              `json:"local"`
	Mode       string            `json:"mode"`                // as desired; Protection reports whether it is active
	Protection Protection        `json:"protection,omitzero"` // absent for a pod that has completed or not started
	Addrs      []string          `json:"addrs"`
	Labels     map[string]string `json:"labels"`

	ServiceDisplayName string `json:"serviceDisplayName,omitempty"` // see Service.DisplayName

	ServiceAccount  string            `json:"serviceAccount,omitempty"`
	NamespaceLabels map[string]string `json:"namespaceLabels,omitempty"`
	Ports           []string          `json:"ports,omitempty"`     // that its containers declare: "http=TCP/80", "UDP/53"
	Published       []string          `json:"published,omitempty"` // its ports behind a host port, node port or load balancer: "TCP/80"
	HostNetwork     bool              `json:"hostNetwork,omitempty"`
	ProbePorts      []uint16          `json:"probePorts,omitempty"` // the TCP ports that the kubelet calls
	Operated        bool              `json:"operated,omitempty"`   // an operator owns the pod directly, and recreates it
	Fronts          []Front           `json:"fronts,omitempty"`     // Kubernetes Services that select it

	NetNS     string    `json:"netns,omitempty"`
	Guarded   bool      `json:"guarded"`             // every interface has a guard on its host end
	Unguarded string    `json:"unguarded,omitempty"` // why it has no guard, if it could have one
	Isolated  []string  `json:"isolated"`            // "ingress", "egress"
	Entries   int       `json:"entries"`             // active allowed (peer, protocol, port)
	Denied    int       `json:"denied,omitempty"`    // active denied (peer, protocol, port)
	Since     time.Time `json:"since"`
	StartSeen bool      `json:"startSeen"`         // false: it was already running when the daemon found it
	Start     *Start    `json:"start,omitempty"`   // in a cluster: the nodes that knew it when it started
	Applied   time.Time `json:"applied"`           // last transaction
	Pending   bool      `json:"pending,omitempty"` // its first rules are being written; Error is set meanwhile
	Error     string    `json:"error,omitempty"`

	Engine  string `json:"engine,omitempty"`  // "docker", or empty
	Restart string `json:"restart,omitempty"` // for Docker: the command that restarts it and the containers that share its network
	// Recreation is set if Compose has created it and the containers that share its network.
	Recreation *Recreation `json:"recreation,omitempty"`

	UnguardedCause string `json:"unguardedCause,omitempty"` // Unguarded, in a text that workloads can share
	// Capabilities are those of NET_RAW and NET_ADMIN that its processes have or can gain. They are reported only in a
	// status, for a workload without a guard, and are absent if the daemon sees none of its processes.
	Capabilities []string `json:"capabilities,omitzero"`
}

// Recreation has the arguments with which Compose replaces some containers by new ones. The daemon takes them from the
// containers, and does not read the files.
type Recreation struct {
	Project   string         `json:"project"`
	Directory string         `json:"directory"`
	Files     []string       `json:"files"`              // absolute paths
	EnvFiles  []string       `json:"envFiles,omitempty"` // absolute paths
	Version   string         `json:"version,omitempty"`  // of Compose
	Replicas  map[string]int `json:"replicas"`           // by the name of each service in the files
}

// Front is a Kubernetes Service in the namespace of the workloads that it selects.
type Front struct {
	Name     string            `json:"name"`
	Selector map[string]string `json:"selector"`
	Addrs    []string          `json:"addrs"`
	Ports    []string          `json:"ports"` // Service port and target port: "http=TCP/80 to 8080", "TCP/80 to http"
}
