package identity

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Labels are the key/value pairs of a workload or of its namespace.
type Labels map[string]string

// Service is what one owner makes: its namespace, and a name that stays (see [ServiceOfPod]). The zero
// value is "no service".
type Service struct {
	Namespace string
	Name      string // any text, see [ParseService]
}

// Source says where a workload's data came from. A weaker source never overwrites a stronger one;
// the order of the constants is the order of strength.
type Source uint8

const (
	SourceInventory Source = iota + 1 // a manifest in the inventory folder
	SourceGossip                      // another node said so
	SourceKube                        // a Kubernetes API said so
	SourceCNI                         // the runtime asked us to attach it: it runs here
)

// ContainerPort is a port that a workload declares, so that policies can use its name.
type ContainerPort struct {
	Name     string
	Protocol Protocol
	Port     uint16
}

// Workload is one container network namespace, on this node or another, as policy sees it.
type Workload struct {
	ID              string // unique in the cluster: the container id that CNI gave, or "inventory:ns/name"
	Namespace       string // Kubernetes namespace; "default" where the runtime has none
	Name            string // pod or container name
	Node            string // node it runs on; empty: not known
	Labels          Labels
	NamespaceLabels Labels // always holds kubernetes.io/metadata.name
	Service         Service
	Addrs           []netip.Addr // unmapped, without zone; empty once it has ended
	Ports           []ContainerPort
	HostPorts       []HostPort `json:",omitempty"`
	HostNetwork     bool       // shares the node's namespace: cannot be told apart by address
	Local           bool       // it runs on this node and we hold its namespace
	Adopted         bool       // it was running before Since, so its start was not observed
	Operated        bool       // a custom controller owns the pod directly; see IsStateful
	Ownership       Ownership
	Unready         bool // its Pod object says that it is not ready, so Services normally send it no connections
	Source          Source
	Since           time.Time // from when on its addresses are its own

	// Networks names the network that an address means something in, where that is known: two that are isolated
	// from one another may use the same. One without is meant everywhere.
	Networks map[netip.Addr]string
}

// NodeInfo is what a node's object says of it.
type NodeInfo struct {
	Labels Labels
	Addrs  []netip.Addr // a workload that owns one takes precedence, because some clouds list those of pods
	// Overlay lists the node's addresses in the pod network. They may be inferred, so a workload
	// that owns one takes precedence.
	Overlay []netip.Addr
	// PodRanges are the ranges that were allocated for the node's pods. The network plugin may ignore them.
	PodRanges []netip.Prefix
}

// same says whether two workloads are alike in all that is known of them.
func (w *Workload) same(o *Workload) bool {
	return w.ID == o.ID && w.Namespace == o.Namespace && w.Name == o.Name && w.Node == o.Node && w.Service == o.Service &&
		w.HostNetwork == o.HostNetwork && w.Local == o.Local && w.Source == o.Source && w.Since.Equal(o.Since) &&
		w.Adopted == o.Adopted && w.Operated == o.Operated && w.Ownership == o.Ownership && w.Unready == o.Unready && slices.Equal(w.Addrs, o.Addrs) && slices.Equal(w.Ports, o.Ports) &&
		slices.Equal(w.HostPorts, o.HostPorts) && maps.Equal(w.Networks, o.Networks) && maps.Equal(w.Labels, o.Labels) && maps.Equal(w.NamespaceLabels, o.NamespaceLabels)
}

// PeerKind tells what the other end of a flow is. The zero value is the least trusted.
type PeerKind uint8

const (
	World    PeerKind = iota // an address nobody claims
	Pod                      // a workload
	Node                     // this node itself
	Resolver                 // a resolver of the container's resolv.conf that is no known workload
	VIP                      // a Service address whose backends are not known
	Network                  // a configured network, another node or the API server; see View.Network
)

func (k PeerKind) String() string {
	return [...]string{"world", "workload", "node", "dns", "vip", "network"}[k]
}

// Peer is an address with its name.
type Peer struct {
	Kind     PeerKind
	Addr     netip.Addr
	Workload *Workload // for Pod; never written to after it was published
	Network  string    // for Network: its name; for VIP: namespace/name of the Service
}

// String names the peer for people: the service, "node", "dns", the network, or the address.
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

// KubeService is a Service object: virtual addresses in front of the workloads it selects.
type KubeService struct {
	Namespace string
	Name      string
	Selector  Labels
	Addrs     []netip.Addr // clusterIPs, externalIPs, load balancer addresses
	Ports     []ServicePort
	Endpoints []Endpoint // who is behind a Service without selector

	ClusterIPs []netip.Addr // the Addrs that the cluster allocated, which no host can own
	// LocalTraffic is externalTrafficPolicy Local: a node port leads only to the backends of that node.
	LocalTraffic bool `json:",omitempty"`
}

// Endpoint is one port of one address that somebody put behind a Service.
type Endpoint struct {
	Addr     netip.Addr
	PortName string // the Service's port of that name; empty where it has one port only
	Protocol Protocol
	Port     uint16
}

// ServicePort is one port of a Service. The backend's port is Target, or the container port named
// TargetName where that is set.
type ServicePort struct {
	Name       string
	Protocol   Protocol
	Port       uint16
	Target     uint16
	TargetName string
	NodePort   uint16 `json:",omitempty"` // 0: none
}
