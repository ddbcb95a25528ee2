package identity

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
)

// Backend is one workload behind a virtual address, with its own port.
type Backend struct {
	Workload *Workload
	Port     uint16
}

// VIPKey is a virtual address with protocol and port.
type VIPKey struct {
	Addr     netip.Addr
	Protocol Protocol
	Port     uint16
}

// View is an immutable snapshot of who is who, taken from an [Index]. Everything in it is shared
// and must not be written to. Policy and the compiler work on a View, so that one computation sees
// one world. One view shares with the next all that did not change.
type View struct {
	Generation uint64
	Node       string                    // this node's name
	Workloads  []*Workload               // sorted by ID
	VIPNames   map[netip.Addr]string     // Service addresses: "namespace/name"
	NodeAddrs  []netip.Addr              // this node's own addresses, sorted
	Resolvers  []netip.Addr              // resolvers of resolv.conf of all local workloads, sorted
	Networks   map[string][]netip.Prefix // named networks
	PodBlocks  []netip.Prefix            // the cluster's pod ranges, may be empty
	Services   []KubeService             // all Services, in the order given
	Nodes      map[string]NodeInfo       // nodes as their objects describe them, by name
	NoNode     bool                      // the node's own traffic to its workloads is not allowed by itself
	NoDNS      bool                      // asking resolvers is not allowed by itself

	snapshot
	keys    []VIPKey                // see VIPKeys
	around  []netip.Prefix          // see Neighbourhoods
	cluster []netip.Prefix          // see Cluster
	world   []netip.Prefix          // see World
	nets    []namedPrefix           // of Networks, the longest first
	hosts   map[string][]netip.Addr // node: its addresses
	proxied []netip.Addr            // Service addresses on this node's interfaces, sorted
	nodes   nodeTable
	news    news
	memory  *memory

	egressWorld []netip.Prefix // see WorldWithoutAPIServer

	endpoints      map[Service][]Endpoint // of Services without a selector
	podRanges      []netip.Prefix         // see PodRanges
	usedRanges     []netip.Prefix         // like podRanges, in a cluster of any size
	serviceBlocks  []netip.Prefix         // see serviceRanges
	nodePorts      nodePortTable
	hostNamespace  Labels // see HostNamespace
	servicesSorted bool   // by name
}

type namedPrefix struct {
	prefix netip.Prefix
	name   string
}

// Peer names an address as it is now, regardless of the port; for a server, pass the result to [View.Resolve]. The
// first that fits: a workload with a namespace of its own, this node, another node, a resolver unless it is a metadata
// server, a Service's address, the API server, the named network with the longest prefix, the world.
// IPv4-mapped addresses are unmapped and zones stripped.
func (v *View) Peer(addr netip.Addr) Peer {
	addr = Normal(addr)
	if w := v.Owner(addr); w != nil {
		return Peer{Kind: Pod, Addr: addr, Workload: w}
	}
	return v.unowned(addr)
}

// Backends lists the workloads behind a port of a Service address, or behind a node port or host port at the address
// of any node. Those without an address of its family are left out. See also [View.Resolve].
func (v *View) Backends(key VIPKey) []Backend {
	key.Addr = Normal(key.Addr)
	if d, _ := v.resolveNodePort(nil, key); d.Path == ViaHostPort && !v.isServicePort(key) {
		return d.Backends
	}
	return v.serviceBackends(v.servicePortOf(key))
}

func (v *View) serviceBackends(key VIPKey) []Backend {
	x, _ := v.vips.Get(backing{key: key})
	return x.backends
}

func (v *View) isServicePort(key VIPKey) bool { return slices.Contains(v.PortsOf(key.Addr), key) }

// VIPKeys lists every port of every virtual address, sorted.
func (v *View) VIPKeys() []VIPKey { return v.keys }

// PortsOf lists the ports of a virtual address, sorted.
func (v *View) PortsOf(a netip.Addr) []VIPKey {
	from, to := portRange(v.keys, a)
	return v.keys[from:to]
}

// portRange returns where the ports of an address are, or would be, in a sorted list.
func portRange(keys []VIPKey, a netip.Addr) (from, to int) {
	from, _ = slices.BinarySearchFunc(keys, a, func(k VIPKey, a netip.Addr) int { return cmp.Or(k.Addr.Compare(a), 1) })
	for to = from; to < len(keys) && keys[to].Addr == a; to++ {
	}
	return from, to
}

// KubeService returns the Service of a name, or nil.
func (v *View) KubeService(name Service) *KubeService {
	i, found := findService(v.Services, name)
	if !v.servicesSorted {
		i = slices.IndexFunc(v.Services, func(s KubeService) bool { return s.name() == name })
		found = i >= 0
	}
	if !found {
		return nil
	}
	return &v.Services[i]
}

// Owner is the workload with a namespace of its own that has an address, in the form of [Normal]; nil:
// none that is known.
func (v *View) Owner(a netip.Addr) *Workload {
	x, _ := v.owners.Get(owning{addr: a})
	return x.workload
}

// OwnerFor is who has an address as a workload sees it. Where several have it, in networks that are isolated from
// one another, it is the one in a network of the workload's own; nil: none, or it is in several of them.
func (v *View) OwnerFor(subject *Workload, a netip.Addr) *Workload {
	if v.shared == 0 || subject == nil {
		return v.Owner(a)
	}
	list := v.sharing(a)
	if len(list) < 2 {
		return v.Owner(a)
	}
	var found *Workload
	for _, w := range list {
		if !subject.isOn(w.Networks[a]) {
			continue
		}
		if found != nil {
			return nil
		}
		found = w
	}
	return found
}

// isOn says whether one of its addresses is of a network.
func (w *Workload) isOn(network string) bool {
	for _, n := range w.Networks {
		if n == network {
			return true
		}
	}
	return false
}

// PeerFor is Peer as a workload sees it.
func (v *View) PeerFor(subject *Workload, p Peer) Peer {
	if v.shared == 0 || subject == nil || p.Workload == nil || p.Workload == subject {
		return p
	}
	if w := v.OwnerFor(subject, p.Addr); w == nil {
		return v.unowned(p.Addr)
	} else if len(v.sharing(p.Addr)) > 1 {
		p.Workload = w
	}
	return p
}

// Owned goes through all addresses that workloads own, sorted.
func (v *View) Owned() iter.Seq2[netip.Addr, *Workload] {
	return func(yield func(netip.Addr, *Workload) bool) {
		v.owners.Ascend(func(x owning) bool { return yield(x.addr, x.workload) })
	}
}

// OwnedOutside iterates in order over the addresses of workloads that lie in none of the sorted, disjoint blocks.
// It does not visit the others.
func (v *View) OwnedOutside(blocks []netip.Prefix) iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		from, more := netip.Addr{}, true
		for _, block := range blocks {
			v.owners.AscendRange(owning{addr: from}, owning{addr: block.Addr()}, func(x owning) bool {
				more = x.addr == from || yield(x.addr)
				return more
			})
			if !more {
				return
			}
			from = netipx.PrefixLastIP(block)
		}
		v.owners.AscendGreaterOrEqual(owning{addr: from}, func(x owning) bool { return x.addr == from || yield(x.addr) })
	}
}

// In lists the workloads of a Kubernetes namespace, sorted by ID.
func (v *View) In(namespace string) []*Workload {
	x, _ := v.spaces.Get(workloadList{listKey: listKey{name: namespace}})
	return x.workloads()
}

// Labelled lists the workloads of all namespaces that carry a label with that value, sorted by ID.
func (v *View) Labelled(key, value string) []*Workload {
	x, _ := v.labels.Get(workloadList{listKey: listKey{key, value}})
	return x.workloads()
}

// Workload finds a workload by its ID; nil: not known.
func (v *View) Workload(id string) *Workload { return byID(v.Workloads, id) }

func byID(sorted []*Workload, id string) *Workload {
	i, ok := slices.BinarySearchFunc(sorted, id, compareID)
	if !ok {
		return nil
	}
	return sorted[i]
}

func compareID(w *Workload, id string) int { return strings.Compare(w.ID, id) }

// Find finds a workload by namespace and name. Where several carry them, the one that runs here
// comes first, then the one that came last; nil: not known.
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

// On is the same snapshot as another node has it, whose addresses are given, sorted.
func (v *View) On(node string, addrs []netip.Addr) *View {
	out := *v
	out.Node, out.NodeAddrs, out.news = node, addrs, news{}
	out.proxied = nil
	out.updateNodes(map[string]bool{v.Node: true, node: true}, v.Nodes)
	out.cluster = clusterBlocks(&out)
	out.world = worldBlocks(&out)
	out.egressWorld = withoutAPIServer(&out)
	return &out
}

func compareVIPs(a, b VIPKey) int {
	if c := a.Addr.Compare(b.Addr); c != 0 {
		return c
	}
	if a.Protocol != b.Protocol {
		return int(a.Protocol) - int(b.Protocol)
	}
	return int(a.Port) - int(b.Port)
}

func contains(sorted []netip.Addr, a netip.Addr) bool {
	_, ok := slices.BinarySearchFunc(sorted, a, netip.Addr.Compare)
	return ok
}

// IsHere says whether a workload runs on the node that this view was made on, as far as is known.
func (v *View) IsHere(w *Workload) bool { return w.Local || w.Node == "" || w.Node == v.Node }

// NodeOf lists the addresses of the node that a workload runs on, as far as they are known: this
// node's own, and those of workloads in that node's network namespace. Sorted.
func (v *View) NodeOf(w *Workload) []netip.Addr {
	node := w.Node
	if v.IsHere(w) {
		node = v.Node
	}
	return v.hosts[node]
}

// NodesWith lists the addresses of all known nodes whose labels fit, sorted. A node without an object
// has no labels.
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

// Fronts calls do with every Service port that has to do with addresses of a block: its own address lies
// there, or that of a workload behind it. One port may come several times.
func (v *View) Fronts(p netip.Prefix, do func(VIPKey)) { eachFront(v.fronts, p, do) }

// Behind lists the workloads that a Service selects, those that have ended left out, sorted by ID. Nil:
// no such Service, or one without selector, or nobody.
func (v *View) Behind(namespace, service string) []*Workload {
	x, _ := v.served.Get(workloadList{listKey: listKey{namespace, service}})
	return x.workloads()
}

// IsBehind says whether a workload is one of those behind a Service.
func (v *View) IsBehind(namespace, service string, w *Workload) bool {
	return byID(v.Behind(namespace, service), w.ID) == w
}

// longestFirst lists named networks by the length of their prefixes.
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
