package identity

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Labels are the key/value pairs of a workload or of its namespace.
type Labels map[string]string

// Service is the stable name of the workloads of one owner (see [ServiceOfPod]). The zero value means none.
type Service struct {
	Namespace string
	Name      string // any text; see [ParseService]
}

// Source is the origin of a workload's data, in ascending order of strength. A weaker source never overwrites a
// stronger one.
type Source uint8

const (
	SourceInventory Source = iota + 1 // a manifest in the inventory folder
	SourceGossip                      // another node
	SourceKube                        // the Kubernetes API
	SourceCNI                         // the container runtime of this node
)

// ContainerPort is a port that a workload declares, so that policies can use its name.
type ContainerPort struct {
	Name     string
	Protocol Protocol
	Port     uint16
}

// Workload is one container network namespace, on this node or another, as policy sees it.
type Workload struct {
	ID              string // unique in the cluster: the container ID, or "inventory:ns/name"
	Namespace       string // Kubernetes namespace; "default" where the runtime has none
	Name            string // pod or container name
	Node            string // empty if unknown
	Labels          Labels
	NamespaceLabels Labels // always holds kubernetes.io/metadata.name
	Service         Service
	ServiceAccount  Account      `json:",omitzero"` // of a pod; zero if unknown
	Addrs           []netip.Addr // never IPv4-mapped, and without zones; empty once the workload has ended
	Ports           []ContainerPort
	HostPorts       []HostPort `json:",omitempty"`
	ProbePorts      []uint16   `json:",omitempty"` // the TCP ports that the kubelet calls for probes and hooks
	HostNetwork     bool       // uses the node's network namespace and addresses
	Local           bool       // attached on this node
	Adopted         bool       // the workload was running before Since, so its start was not observed
	Operated        bool       // a custom controller owns the pod directly; see IsStateful
	Ownership       Ownership
	Unready         bool // its Pod object is not ready, so Services normally send it no connections
	Source          Source
	Since           time.Time // when it acquired its addresses

	// Networks maps each address to its network, if that is known. Isolated networks may use the
	// same address. An address without a network is valid everywhere.
	Networks map[netip.Addr]string
	// Resolvers are the DNS servers that the runtime configured, sorted. Nil means that they were not reported; see
	// [View.ResolversOf].
	Resolvers []netip.Addr `json:",omitzero"`
	// ClusterDomain is the DNS domain of its cluster, if that is known and not cluster.local.
	ClusterDomain string `json:",omitempty"`
	// HostAliases has the hostAliases of a pod, in the format of /etc/hosts.
	HostAliases string `json:",omitempty"`
	// OpenLookups is the reason why its node cannot filter its DNS lookups, whatever policy says. It is empty if the
	// node can, or has not reported it.
	OpenLookups string `json:",omitempty"`
	// BypassesNode is set if its node reports that netfilter there may not see its packets, as with Cilium. Such a workload
	// drops the clients that reach it through a Service against their egress policy.
	BypassesNode bool `json:",omitempty"`

	others *otherNames // derived from the fields above when the workload is published; see [Workload.OtherNames]
}

// NodeInfo is the relevant part of a Node object.
type NodeInfo struct {
	Labels Labels
	// Addrs are the node's addresses. A workload that owns one takes precedence, because some clouds list pod addresses here.
	Addrs []netip.Addr
	// Overlay lists the node's addresses in the pod network. They may be inferred, so a workload
	// that owns one takes precedence.
	Overlay []netip.Addr
	// Tunnel lists the Overlay addresses from which the node is known to reach pods on other nodes.
	Tunnel []netip.Addr
	// PodRanges are the ranges that were allocated for the node's pods. The network plugin may ignore them.
	PodRanges []netip.Prefix
}

// same reports whether two workloads are equal in all fields.
func (w *Workload) same(o *Workload) bool {
	return w.ID == o.ID &&
		w.Namespace == o.Namespace &&
		w.Name == o.Name &&
		w.Node == o.Node &&
		w.Service == o.Service &&
		w.ServiceAccount == o.ServiceAccount &&
		w.HostNetwork == o.HostNetwork &&
		w.Local == o.Local &&
		w.Source == o.Source &&
		w.Since.Equal(o.Since) &&
		w.Adopted == o.Adopted &&
		w.Operated == o.Operated &&
		w.Ownership == o.Ownership &&
		w.Unready == o.Unready &&
		w.ClusterDomain == o.ClusterDomain &&
		w.HostAliases == o.HostAliases &&
		w.OpenLookups == o.OpenLookups &&
		w.BypassesNode == o.BypassesNode &&
		slices.Equal(w.Addrs, o.Addrs) &&
		slices.Equal(w.Ports, o.Ports) &&
		slices.Equal(w.ProbePorts, o.ProbePorts) &&
		slices.Equal(w.Resolvers, o.Resolvers) &&
		w.ResolversKnown() == o.ResolversKnown() &&
		slices.Equal(w.HostPorts, o.HostPorts) &&
		maps.Equal(w.Networks, o.Networks) &&
		maps.Equal(w.Labels, o.Labels) &&
		maps.Equal(w.NamespaceLabels, o.NamespaceLabels)
}

// PeerKind classifies the other end of a flow. The zero value is the least trusted.
type PeerKind uint8

const (
	World    PeerKind = iota // an unknown address
	Pod                      // a workload
	Node                     // this node itself
	Resolver                 // a resolver of the client that is not a known workload
	VIP                      // a Service address, or a node port or host port for which policy is evaluated against the backends
	Network                  // a configured network, another node or the API server; see View.Network
)

func (k PeerKind) String() string {
	return [...]string{"world", "workload", "node", "dns", "vip", "network"}[k]
}

// Peer is an identified address.
type Peer struct {
	Kind PeerKind
	// InContainer is set for a client of kind Node that is a container in the node's network, and not a process of the node.
	InContainer bool `json:",omitempty"`

	Addr     netip.Addr
	Workload *Workload // for Pod; immutable
	Network  string    // for Network: its name; for VIP: namespace/name of the Service
}

// String returns the service, "node", "dns", the network, or the address.
func (p Peer) String() string {
	switch p.Kind {
	case Pod:
		return p.Workload.Service.String()
	case Network, VIP:
		return p.Network
	case World:
		return p.Addr.String()
	}
	return p.Kind.String()
}

// KubeService is a Kubernetes Service: virtual addresses in front of the workloads that it selects.
type KubeService struct {
	Namespace string
	Name      string
	Selector  Labels
	Addrs     []netip.Addr // clusterIPs, externalIPs, load balancer addresses
	Ports     []ServicePort
	Endpoints []Endpoint // set only for a Service without a selector

	ClusterIPs []netip.Addr // the subset of Addrs that the cluster allocated, which no host can own
	// Balancers are the host names of its load balancers, and those of their addresses that are not in Addrs.
	Balancers []string `json:",omitempty"`
	// ExternalName is the DNS name of which a Service of that type is an alias.
	ExternalName string `json:",omitempty"`
	// LocalTraffic is externalTrafficPolicy Local: a node port leads only to the backends of that node.
	LocalTraffic bool `json:",omitempty"`
	// InternalLocal is internalTrafficPolicy Local: a cluster IP leads only to the backends of the client's node.
	InternalLocal bool `json:",omitempty"`
	// Affinity is sessionAffinity ClientIP: the proxy keeps sending a client to the same backend.
	Affinity bool `json:",omitempty"`
}

// Endpoint is an address and port in an EndpointSlice or Endpoints object.
type Endpoint struct {
	Addr     netip.Addr
	PortName string // the name of the Service's port; may be empty if it has only one
	Protocol Protocol
	Port     uint16
}

// ServicePort is one port of a Service. The backend's port is the container port named TargetName
// if that is set, and otherwise Target.
type ServicePort struct {
	Name       string
	Protocol   Protocol
	Port       uint16
	Target     uint16
	TargetName string
	NodePort   uint16 `json:",omitempty"` // 0 if there is none
}
