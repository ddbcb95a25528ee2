package cluster

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Outside Kubernetes, no API lists the nodes, and container networks are often private to their host. Each member
// therefore publishes its address and the gateways of its networks.

const (
	// hostKey is the reserved key of a member's hostEntry.
	hostKey = "@host"
	// maxGateways limits the gateways of one member.
	maxGateways = 128
)

// hostEntry is the wire format of a member's description. Addresses have 4 or 16 bytes.
type hostEntry struct {
	Addr     []byte   `cbor:"1,keyasint,omitempty"`
	Gateways [][]byte `cbor:"2,keyasint,omitempty"`
}

// host is a decoded hostEntry.
type host struct {
	addr     netip.Addr
	gateways []netip.Addr
}

// hosts holds the descriptions of the members.
type hosts struct {
	mu     sync.Mutex
	own    []netip.Addr // the gateways that this node has used since it started
	others map[string]host
}

func (h host) encode() ([]byte, error) {
	e := hostEntry{Addr: h.addr.AsSlice()}
	for _, g := range h.gateways {
		e.Gateways = append(e.Gateways, g.AsSlice())
	}
	return endpointCodec.Marshal(&e)
}

func decodeHost(value []byte) (h host, err error) {
	var e hostEntry
	if err := endpointCodec.Unmarshal(value, &e); err != nil {
		return h, err
	}
	if a, _ := netip.AddrFromSlice(e.Addr); isClusterWide(a) {
		h.addr = a.Unmap()
	}
	for _, raw := range e.Gateways[:min(len(e.Gateways), maxGateways)] {
		if a, ok := netip.AddrFromSlice(raw); ok {
			h.gateways = append(h.gateways, a)
		}
	}
	return h, nil
}

// withoutHostLocal returns a local workload without the addresses that other members cannot reach. These are private
// addresses on Docker's bridges, or behind a gateway that another member uses too. It also records the gateways.
// A gateway counts only if it is one of nodeAddrs. Any other gateway is a router, and members behind the same router can
// reach each other's workloads.
func (h *hosts) withoutHostLocal(w *identity.Workload, r store.Workload, nodeAddrs []netip.Addr) *identity.Workload {
	h.mu.Lock()
	defer h.mu.Unlock()
	local := r.Engine != "" // Docker's bridges are private to their host
	for _, g := range r.Gateways {
		if !g.IsPrivate() || !slices.Contains(nodeAddrs, g) {
			continue
		}
		if !slices.Contains(h.own, g) && len(h.own) < maxGateways {
			h.own = append(h.own, g)
		}
		for _, other := range h.others {
			local = local || slices.Contains(other.gateways, g)
		}
	}
	if !local {
		return w
	}
	out := *w
	out.Addrs = slices.DeleteFunc(slices.Clone(w.Addrs), func(a netip.Addr) bool {
		return a.IsPrivate() && hasHostEnd(r.Interfaces, a)
	})
	return &out
}

// hasHostEnd reports whether the interface with an address has an end on the host, unlike an overlay or macvlan interface.
func hasHostEnd(interfaces []store.Interface, a netip.Addr) bool {
	return slices.ContainsFunc(interfaces, func(i store.Interface) bool { return i.HostIndex != 0 && slices.Contains(i.Addrs, a) })
}

// set stores or removes the description of another member. It returns the addresses of all, and whether that member
// shares or shared a gateway with this node.
func (h *hosts) set(owner string, description *host) (addrs map[string]netip.Addr, overlaps bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	gateways := h.others[owner].gateways
	delete(h.others, owner)
	if description != nil {
		if h.others == nil {
			h.others = map[string]host{}
		}
		h.others[owner] = *description
		gateways = slices.Concat(gateways, description.gateways)
	}
	addrs = map[string]netip.Addr{}
	for name, other := range h.others {
		if other.addr.IsValid() {
			addrs[name] = other.addr
		}
	}
	return addrs, slices.ContainsFunc(gateways, func(g netip.Addr) bool { return slices.Contains(h.own, g) })
}

// ownGateways returns the gateways of this node, sorted.
func (h *hosts) ownGateways() []netip.Addr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.SortedFunc(slices.Values(h.own), netip.Addr.Compare)
}

// asShared returns a local workload as other members should know it.
func (c *Member) asShared(w *identity.Workload) *identity.Workload {
	if local := c.dataplane.Lookup(w.ID); local != nil && c.cfg.Kubernetes == nil {
		return c.hosts.withoutHostLocal(w, local.Record(), c.index.View().NodeAddrs)
	}
	return w
}

// hostEntries returns the entry that describes this node, or none in Kubernetes.
func (c *Member) hostEntries() []gossip.Entry {
	if c.cfg.Kubernetes != nil {
		return nil
	}
	own := host{addr: c.member(c.cfg.Node).Address.Addr(), gateways: c.hosts.ownGateways()}
	value, err := own.encode()
	if err != nil {
		return nil
	}
	return []gossip.Entry{{Key: hostKey, Value: value}}
}

// followAddress publishes the description of this node again when its address has changed.
func (c *Member) followAddress() {
	if c.cfg.Kubernetes != nil {
		return
	}
	if at := c.member(c.cfg.Node).Address; at != c.advertised {
		c.advertised = at
		c.publish()
	}
}

// receiveHost applies the description of another member, or its absence.
func (c *Member) receiveHost(owner string) {
	if c.cfg.Kubernetes != nil {
		return
	}
	var description *host
	if value, exists := c.State.Entry(owner, gossip.Endpoints, hostKey); exists && !c.absences.isExpired(owner) {
		if h, err := decodeHost(value); err != nil {
			c.clusterAlarm(gossip.Alarm{Node: owner, Kind: gossip.AlarmMalformed, What: "description of its host: " + err.Error()})
		} else {
			description = &h
		}
	}
	addrs, overlaps := c.hosts.set(owner, description)
	changed := c.inventory.SetMembers(addrs)
	if changed {
		c.dataplane.ReconcilePeers("cluster: address of " + owner)
	}
	if overlaps { // this changes which local addresses other members can reach
		c.publish(c.localIDs()...)
	}
}
