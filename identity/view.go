package identity

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
)

// View is an immutable snapshot of an [Index], so that one computation sees consistent data. Its contents are shared
// with other views and must not be modified.
type View struct {
	Generation uint64
	Node       string                    // this node's name
	Workloads  []*Workload               // sorted by ID
	VIPNames   map[netip.Addr]string     // the "namespace/name" of the first Service with each address; see ServiceAt
	NodeAddrs  []netip.Addr              // this node's own addresses, sorted
	Resolvers  []netip.Addr              // the configured resolvers, sorted; see ResolversOf
	Networks   map[string][]netip.Prefix // named networks
	PodBlocks  []netip.Prefix            // the cluster's pod ranges, may be empty
	Services   []KubeService             // all Services, in the order given
	Nodes      map[string]NodeInfo       // Node objects by name
	LabelOrder []string                  // the labels that name a service, preferred first; nil means [DefaultLabelOrder]
	NoNode     bool                      // the built-in rule for traffic from the node is disabled
	NoDNS      bool                      // the built-in rule for DNS queries is disabled
	Partial    bool                      // the first list of pods is still being read, so a missing workload may exist

	snapshot
	keys      []VIPKey                // see VIPKeys
	around    []netip.Prefix          // see Neighbourhoods
	cluster   []netip.Prefix          // see Cluster
	world     []netip.Prefix          // see World
	nets      []namedPrefix           // the prefixes of Networks, longest first
	hosts     map[string][]netip.Addr // addresses by node
	proxied   []netip.Addr            // Service addresses on this node's interfaces, sorted
	nodes     nodeTable
	changeLog changeLog
	registry  *registry

	egressWorld       []netip.Prefix // see WorldWithoutAPIServer
	reverseZones      []string       // see InternalNames
	reportedResolvers []netip.Addr   // the union of the workloads' own resolvers, sorted

	endpoints      map[Service][]Endpoint // the endpoints of Services without a selector
	podRanges      []netip.Prefix         // see PodRanges
	nodeRanges     []netip.Prefix         // the pod ranges of all Node objects, unless the network plugin ignores them
	publicServices []netip.Prefix         // like serviceBlocks, for the other cluster IPs
	serviceBlocks  []netip.Prefix         // see serviceRanges
	nodePorts      nodePortTable
	stale          []StaleBackend
	portServices   map[VIPKey]Service // the Service of each port, for the addresses that several Services share
	hostNamespace  Labels             // see HostNamespace
	servicesSorted bool               // Services is sorted by name
}

type namedPrefix struct {
	prefix netip.Prefix
	name   string
}

// Peer identifies an address regardless of the port and of the other end; pass the result to [View.Resolve] or
// [View.ResolveClient]. The first match wins: a workload with its own network namespace, this node, another node, a
// configured resolver unless it is a metadata server, a Service address, the API server, the named network with the
// longest prefix, the world. IPv4-mapped addresses are unmapped and zones removed.
func (v *View) Peer(addr netip.Addr) Peer {
	addr = Normal(addr)
	if w := v.Owner(addr); w != nil {
		return Peer{Kind: Pod, Addr: addr, Workload: w}
	}
	return v.unowned(addr)
}

// Owner returns the workload that owns an address, or nil. The address must be [Normal]. Host-network workloads own
// none.
func (v *View) Owner(a netip.Addr) *Workload {
	x, _ := items(v.owners).Get(addrOwner{addr: a})
	return x.workload
}

// OwnerFor is like [View.Owner], as seen from the workload subject. If isolated networks share the
// address, it returns the owner in the subject's network, and nil if there is none or more than
// one.
func (v *View) OwnerFor(subject *Workload, a netip.Addr) *Workload {
	if !v.hasDuplicateAddrs() || subject == nil {
		return v.Owner(a)
	}
	list := v.sharing(a)
	if len(list) < 2 {
		return v.Owner(a)
	}
	var owner *Workload
	for _, w := range list {
		if !subject.isOn(w.Networks[a]) {
			continue
		}
		if owner != nil {
			return nil
		}
		owner = w
	}
	return owner
}

// hasDuplicateAddrs reports whether any address has several owners, each in its own isolated network.
func (v *View) hasDuplicateAddrs() bool { return v.shared != 0 }

// isOn reports whether the workload has an address in a network.
func (w *Workload) isOn(network string) bool {
	for _, n := range w.Networks {
		if n == network {
			return true
		}
	}
	return false
}

// PeerFor identifies a peer again, as the workload subject sees it. The result differs from p if the address is one of the
// subject's resolvers, or if isolated networks share it; see [View.OwnerFor].
func (v *View) PeerFor(subject *Workload, p Peer) Peer {
	if p.Workload == nil && p.Kind != Node && v.IsResolverOf(subject, p.Addr) {
		return v.unownedFor(subject, p.Addr)
	}
	if !v.hasDuplicateAddrs() || subject == nil || p.Workload == nil || p.Workload == subject {
		return p
	}
	w := v.OwnerFor(subject, p.Addr)
	if w == nil {
		return v.unownedFor(subject, p.Addr)
	}
	if len(v.sharing(p.Addr)) > 1 {
		p.Workload = w
	}
	return p
}

// Owned iterates in order over all addresses that workloads own.
func (v *View) Owned() iter.Seq2[netip.Addr, *Workload] {
	return func(yield func(netip.Addr, *Workload) bool) {
		items(v.owners).Ascend(func(x addrOwner) bool { return yield(x.addr, x.workload) })
	}
}

// OwnedOutside iterates in order over the workload addresses that lie outside the given sorted,
// disjoint blocks. It skips the blocks without visiting the addresses inside them.
func (v *View) OwnedOutside(blocks []netip.Prefix) iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		from := netip.Addr{} // the last address of the previous block, which is skipped
		more := true
		for _, block := range blocks {
			items(v.owners).AscendRange(addrOwner{addr: from}, addrOwner{addr: block.Addr()}, func(x addrOwner) bool {
				if x.addr != from {
					more = yield(x.addr)
				}
				return more
			})
			if !more {
				return
			}
			from = netipx.PrefixLastIP(block)
		}
		items(v.owners).AscendGreaterOrEqual(addrOwner{addr: from}, func(x addrOwner) bool { return x.addr == from || yield(x.addr) })
	}
}

// In lists the workloads of a Kubernetes namespace, sorted by ID.
func (v *View) In(namespace string) []*Workload {
	x, _ := items(v.spaces).Get(workloadList{listKey: listKey{name: namespace}})
	return x.workloads()
}

// Labelled lists the workloads of all namespaces that carry a label with that value, sorted by ID. For
// [ContainerLabel], their other names count too.
func (v *View) Labelled(key, value string) []*Workload {
	x, _ := items(v.labels).Get(workloadList{listKey: listKey{key, value}})
	return x.workloads()
}

// Workload returns the workload with an ID, or nil.
func (v *View) Workload(id string) *Workload { return byID(v.Workloads, id) }

func byID(sorted []*Workload, id string) *Workload {
	i, ok := slices.BinarySearchFunc(sorted, id, compareID)
	if !ok {
		return nil
	}
	return sorted[i]
}

func compareID(w *Workload, id string) int { return strings.Compare(w.ID, id) }

// Find returns the workload with a namespace and name, or nil. It prefers a local one, then the strongest source, then
// the latest.
func (v *View) Find(namespace, name string) *Workload {
	var best *Workload
	for _, w := range v.In(namespace) {
		if w.Name == name && (best == nil || better(w, best)) {
			best = w
		}
	}
	return best
}

func better(a, b *Workload) bool {
	if a.Local != b.Local {
		return a.Local
	}
	if a.Source != b.Source {
		return a.Source > b.Source
	}
	return a.Since.After(b.Since)
}

// On returns the view as another node would see it. addrs are that node's addresses, sorted.
func (v *View) On(node string, addrs []netip.Addr) *View {
	out := *v
	out.Node = node
	out.NodeAddrs = addrs
	out.changeLog = changeLog{}
	out.proxied = nil
	out.updateNodes(map[string]bool{v.Node: true, node: true}, v.Nodes)
	out.cluster = clusterBlocks(&out)
	out.world = worldBlocks(&out)
	out.egressWorld = withoutAPIServer(&out)
	return &out
}

func contains(sorted []netip.Addr, a netip.Addr) bool {
	_, ok := slices.BinarySearchFunc(sorted, a, netip.Addr.Compare)
	return ok
}

// IsHere reports whether a workload runs on the view's node. A workload whose node is unknown is assumed to run here.
func (v *View) IsHere(w *Workload) bool { return w.Local || w.Node == "" || w.Node == v.Node }

// NodeOf returns the known addresses of a workload's node, sorted.
func (v *View) NodeOf(w *Workload) []netip.Addr { return v.hosts[v.NodeNameOf(w)] }

// NodesWith returns the sorted addresses of the nodes whose labels match. A node without an object has no labels.
func (v *View) NodesWith(fits func(Labels) bool) []netip.Addr {
	var out []netip.Addr
	for name, addrs := range v.hosts {
		if fits(v.Nodes[name].Labels) {
			out = append(out, addrs...)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// longestFirst returns the prefixes of named networks, longest first.
func longestFirst(networks map[string][]netip.Prefix) []namedPrefix {
	var out []namedPrefix
	for name, prefixes := range networks {
		for _, p := range prefixes {
			out = append(out, namedPrefix{p, name})
		}
	}
	slices.SortFunc(out, func(a, b namedPrefix) int {
		return cmp.Or(b.prefix.Bits()-a.prefix.Bits(), strings.Compare(a.name, b.name))
	})
	return out
}
