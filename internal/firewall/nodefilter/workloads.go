package nodefilter

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Ingress describes a workload in its role as a server.
type Ingress struct {
	Spec ruleset.Spec // only the mode, the ingress side and the addresses of the interfaces are used
	// Self lists the connections that the workload may not open to itself through a Service.
	Self      []policy.Entry
	Published []Port
	// Since is when the workload started. If several claim an address or a port, the newest owns it.
	Since time.Time
}

// Addrs returns the addresses of the workload's interfaces, sorted.
func (in Ingress) Addrs() (addrs []netip.Addr) {
	for _, ifc := range in.Spec.Interfaces {
		for _, a := range ifc.Addrs {
			addrs = append(addrs, identity.Normal(a))
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// linkLocals returns the IPv6 addresses that the kernel derives from the MACs of the workload's veths. The node can call
// them even in a network that has only IPv4.
func (in Ingress) linkLocals() (addrs []netip.Addr) {
	for _, ifc := range in.Spec.Interfaces {
		if a := subnet.LinkLocal(ifc.MAC); a.IsValid() && (ifc.Host != "" || ifc.Unseen != "") {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// Allows reports whether ingress policy allows a connection from a client, whatever the mode is.
func (in Ingress) Allows(client netip.Addr, protocol identity.Protocol, port uint16) bool {
	if client.IsLoopback() || slices.Contains(in.Addrs(), client) {
		denies := func(e policy.Entry) bool { return e.Peer.Contains(client) && e.Covers(protocol, port) }
		return !slices.ContainsFunc(in.Self, denies)
	}
	permissions := ruleset.NewSidePermissions(in.Spec.Sides.Ingress)
	return permissions.Allows(ruleset.Access{Peer: client, Proto: protocol, Port: port})
}

// Egress describes a workload in its role as a client of Services.
type Egress struct {
	Clients   []netip.Addr // the workload's source addresses
	Denied    []policy.DeniedBackend
	AlertOnly bool // connections to Denied are recorded but not dropped
	// Draining are the Service ports that the workload's ruleset allows only for connections that are already open.
	Draining []identity.VIPKey
	Reject   bool // new connections to Draining are rejected instead of dropped

	Quarantined []policy.DeniedBackend // like Denied, but dropped even with AlertOnly
}

type workload struct {
	id      string
	serial  int // breaks ties between workloads with the same start time
	ingress Ingress
	egress  []Egress
	access  *NodeAccess // nil until it is known

	// addrs and spec are the workload's state in the masquerade table: the addresses that it owns, and its policy.
	addrs []netip.Addr
	spec  ruleset.Spec
}

// newestFirst orders the workloads that claim the same address or port, starting with the newest.
func newestFirst(a, b *workload) int {
	return cmp.Or(b.ingress.Since.Compare(a.ingress.Since), cmp.Compare(b.serial, a.serial))
}

// workloads tracks the local workloads and assigns each address one owner. Two workloads can claim the same address if
// a sandbox was left behind and its address was allocated again.
type workloads struct {
	byID    map[string]*workload
	claims  map[netip.Addr][]*workload // the workloads that claim each interface address, with the owner first
	onLink  map[netip.Addr][]*workload // the workloads that have each address in Ingress.linkLocals
	senders map[netip.Addr][]*workload // the workloads that send from each address in Egress.Clients
	serial  int
}

func newWorkloads() workloads {
	return workloads{
		byID:    map[string]*workload{},
		claims:  map[netip.Addr][]*workload{},
		onLink:  map[netip.Addr][]*workload{},
		senders: map[netip.Addr][]*workload{},
	}
}

// get returns a workload, and adds it if necessary.
func (ws *workloads) get(id string) *workload {
	if ws.byID[id] == nil {
		ws.serial++
		ws.byID[id] = &workload{id: id, serial: ws.serial}
	}
	return ws.byID[id]
}

// setIngress stores the ingress of w and returns the addresses whose owner may have changed.
func (ws *workloads) setIngress(w *workload, in Ingress) []netip.Addr {
	before := w.ingress.Addrs()
	since := w.ingress.Since
	now := in.Addrs()
	moveBetweenLists(ws.onLink, w, w.ingress.linkLocals(), in.linkLocals())
	w.ingress = in
	if slices.Equal(before, now) && since.Equal(in.Since) {
		return nil
	}
	moveBetweenLists(ws.claims, w, before, now)
	for _, a := range now {
		slices.SortFunc(ws.claims[a], newestFirst)
	}
	return append(before, now...)
}

// setEgress stores the egress rules of w and returns the client addresses whose rules may have changed.
func (ws *workloads) setEgress(w *workload, rules []Egress) []netip.Addr {
	clients := func() (out []netip.Addr) {
		for _, r := range w.egress {
			out = append(out, r.Clients...)
		}
		return out
	}
	before := clients()
	w.egress = rules
	now := clients()
	moveBetweenLists(ws.senders, w, before, now)
	return append(before, now...)
}

// moveBetweenLists removes w from the list of each address in from, and adds it to the list of each address in to.
func moveBetweenLists(lists map[netip.Addr][]*workload, w *workload, from, to []netip.Addr) {
	for _, a := range from {
		lists[a] = slices.DeleteFunc(lists[a], func(o *workload) bool { return o == w })
		if len(lists[a]) == 0 {
			delete(lists, a)
		}
	}
	for _, a := range to {
		if !slices.Contains(lists[a], w) {
			lists[a] = append(lists[a], w)
		}
	}
}

// owner returns the workload that owns an address, or nil if none claims it.
func (ws *workloads) owner(a netip.Addr) *workload {
	if list := ws.claims[a]; len(list) > 0 {
		return list[0]
	}
	return nil
}

// receiver is like owner, and also knows link-local addresses.
func (ws *workloads) receiver(a netip.Addr) *workload {
	if list := ws.onLink[a]; len(list) > 0 {
		return slices.MinFunc(list, newestFirst)
	}
	return ws.owner(a)
}

func (ws *workloads) claimed(a netip.Addr) bool { return ws.owner(a) != nil }

// isReassigned reports whether a newer workload owns an address that w claims.
func (ws *workloads) isReassigned(w *workload, a netip.Addr) bool {
	return slices.Index(ws.claims[a], w) > 0
}

// owned returns the addresses that a workload owns, sorted.
func (ws *workloads) owned(w *workload) []netip.Addr {
	return slices.DeleteFunc(w.ingress.Addrs(), func(a netip.Addr) bool { return ws.isReassigned(w, a) })
}
