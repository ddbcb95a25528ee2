package flow

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Limits holds the size limits of a Graph. A zero field takes its default.
type Limits struct {
	Edges      int // maximum number of edges, which take about 1 kB each; default 65536
	PerClient  int // maximum number of edges of one client, so that a scan cannot displace other clients; default 4096
	WorldAddrs int // outside addresses that get their own edge, per service, direction, protocol and port; default 8, as in generated policies
	WorldNames int // like WorldAddrs, for outside hosts with a DNS name; default 64
	Workloads  int // workloads recorded for each end of an edge; default 16
	VIPs       int // virtual addresses recorded for each edge; default 4
	Names      int // DNS names and aliases recorded for each edge; default 8
	Backends   int // distinct (service, port) backends recorded for one virtual address; default 16
}

func (l Limits) withDefaults() Limits {
	set := func(field *int, to int) {
		if *field <= 0 {
			*field = to
		}
	}
	set(&l.Edges, 65536)
	set(&l.PerClient, 4096)
	set(&l.WorldAddrs, maxListedAddresses)
	set(&l.WorldNames, 64)
	set(&l.Workloads, 16)
	set(&l.VIPs, 4)
	set(&l.Names, 8)
	set(&l.Backends, 16)
	return l
}

// Stats counts the records that a Graph dropped or merged. Every dropped record is counted.
type Stats struct {
	Edges    int    `json:"edges"`    // current number of edges
	Refused  uint64 `json:"refused"`  // records whose new edge would exceed Limits.Edges or PerClient
	Folded   uint64 `json:"folded"`   // groups of outside addresses merged into "world"
	Unsided  uint64 `json:"unsided"`  // records without a direction or a destination
	Backends uint64 `json:"backends"` // backends of a virtual address beyond Limits.Backends
}

// Graph aggregates flow records into edges. It is safe for concurrent use.
type Graph struct {
	lim Limits

	mu       sync.Mutex
	edges    map[Key]*graphEntry
	clients  map[End]int   // number of edges by account; see accountOf
	closed   map[End][]Key // edges that are only attempts at closed ports, by account
	world    map[groupKey]*hostGroup
	requests map[groupKey]int // number of edges that are kept apart from each host group; see outside_requests.go
	dirty    []*graphEntry    // edges that changed since the last call of Dirty, without duplicates
	removed  map[Key]struct{} // stored edges that were removed since the last call of Dirty
	stats    Stats
	news     uint64 // the counter that News returns
	changes  uint64 // see Version

	// The times of the last evictions that found nothing, at the per-client limit and at the total limit.
	lastFailedClientEviction, lastFailedEviction time.Time
}

// graphEntry is an edge with its storage state.
type graphEntry struct {
	Edge
	dirty bool // the edge is listed in Graph.dirty
	saved bool // the edge may be in the store, because Dirty returned it or Restore added it
	apart bool // the edge counts in Graph.requests
}

// NewGraph returns an empty graph.
func NewGraph(lim Limits) *Graph {
	return &Graph{
		lim:      lim.withDefaults(),
		edges:    make(map[Key]*graphEntry),
		clients:  make(map[End]int),
		closed:   make(map[End][]Key),
		world:    make(map[groupKey]*hostGroup),
		requests: make(map[groupKey]int),
		removed:  make(map[Key]struct{}),
	}
}

// accountOf returns the key under which an edge counts towards Limits.PerClient. If the client is a
// service, that is the client. All other clients of a server share one account, so that a scan from
// outside cannot exhaust the limits of services.
func accountOf(k Key) End {
	if k.Client.Kind == identity.Pod {
		return k.Client
	}
	return End{Kind: k.Client.Kind, Service: k.Server.Service}
}

// Version returns a counter that increases with every change of the edges, even of a count.
func (g *Graph) Version() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changes + g.news
}

func (g *Graph) markDirtyLocked(n *graphEntry) {
	g.changes++
	if !n.dirty {
		n.dirty = true
		g.dirty = append(g.dirty, n)
	}
}

// Stats returns the counters.
func (g *Graph) Stats() Stats {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.stats
	s.Edges = len(g.edges)
	return s
}

// Sighting describes the edge that Observe found for a record.
type Sighting struct {
	Key     Key   // the key with the exact outside address, even if the edge is merged
	New     bool  // the edge is new, or was never allowed before
	Folded  bool  // the edge aggregates many outside addresses
	Refused bool  // a limit was reached, so the edge is not in the graph
	More    []Key // further edges, if the virtual address has several services or ports as backends

	Application Application // the known protocol of the edge
	First       time.Time   // when the edge was first seen
	DeniedNames []Key       // the edges of denied names that have the same address
}

// Observe adds a record to the graph. client and server identify the record's addresses, and
// backends are those of the server's address if it is virtual (see [identity.View.Backends]).
//
// It returns false, and changes nothing, for Spoof and Raw records, for a record without a
// direction, for Usage of an unknown edge, and for a Late record that is not newer than the same
// end's last report of the edge.
//
// Denied records, and connections that only mode alert let through, are counted but do not make an
// edge Allowed. A Usage record has the increments since the previous one for the same peer.
func (g *Graph) Observe(r Record, client, server identity.Peer, backends []identity.Backend) (Sighting, bool) {
	return g.ObserveNamed(r, client, server, backends, nil)
}

// ObserveNamed is like Observe for a client that knew the server by DNS names. An edge to an outside host is then keyed
// by its name instead of its address, and each name gets its own edge.
func (g *Graph) ObserveNamed(r Record, client, server identity.Peer, backends []identity.Backend, names []string) (Sighting, bool) {
	var lookups [][]string
	for i := range names {
		lookups = append(lookups, names[i:i+1])
	}
	return g.ObserveLookups(r, client, server, backends, lookups, nil)
}

// ObserveLookups is like ObserveNamed for the result of [Names.Lookups]. Each lookup is recorded
// under its first name outside the cluster. The edge keeps all names of the lookup, because a rule
// for any of them allows it.
//
// denied lists further lookups of the address that policy does not allow. They are recorded as if
// mode alert had let them through; see [Edge.Alerted].
func (g *Graph) ObserveLookups(r Record, client, server identity.Peer, backends []identity.Backend,
	lookups, denied [][]string) (Sighting, bool) {
	if r.Event != NewConnection && r.Event != Denied && r.Event != Usage {
		return Sighting{}, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !hasDirection(&r) {
		g.stats.Unsided++
		return Sighting{}, false
	}
	key := Key{Client: EndOf(client), Server: EndOf(server), Protocol: r.Protocol, Port: r.Port}
	if len(backends) > 0 {
		return g.observeVIP(&r, key, client, server, backends)
	}
	var via Dialled
	if server.Kind == identity.VIP {
		via = dialled(&r, server)
	}
	defer g.noteNamesLocked(key, lookups, r.Time) // runs last, because it needs the edges that are created below
	keys := g.namedLocked(key, lookups, r.isRequest())
	deniedKeys := g.observeDeniedNames(r, key, keys, denied, client, server)
	if len(keys) > 0 {
		s, counted := g.observeNames(&r, key, keys, client, server)
		s.DeniedNames = deniedKeys
		return s, counted
	}
	return g.recordLocked(&r, key, client, server, via)
}

func dialled(r *Record, server identity.Peer) Dialled {
	return Dialled{Name: server.Network, Key: identity.VIPKey{Addr: r.Server, Protocol: r.Protocol, Port: r.Port}}
}

// hasDirection reports whether a record has both addresses, a direction, and a port if its protocol needs one.
func hasDirection(r *Record) bool {
	directed := r.Direction == policy.Egress || r.Direction == policy.Ingress
	hasAddrs := r.Client.IsValid() && r.Server.IsValid()
	lacksPort := r.Port == 0 && r.Protocol.HasPorts()
	return directed && hasAddrs && r.Protocol != identity.AnyProtocol && !lacksPort
}

// observeVIP records a connection to a virtual address under the services and ports of its backends. The client's
// namespace cannot see which backend was chosen, so each one gets an edge.
func (g *Graph) observeVIP(r *Record, key Key, client, server identity.Peer, backends []identity.Backend) (Sighting, bool) {
	via := dialled(r, server)
	var first Sighting
	anyCounted := false
	targets := 0
	for i, b := range backends {
		if b.Workload == nil || slices.ContainsFunc(backends[:i], func(o identity.Backend) bool { return sameTarget(o, b) }) {
			continue
		}
		targets++
		if targets > g.lim.Backends {
			g.stats.Backends++
			continue
		}
		key.Server = EndOf(identity.Peer{Kind: identity.Pod, Workload: b.Workload})
		key.Port = b.Port
		s, counted := g.recordLocked(r, key, client, identity.Peer{}, via)
		if targets == 1 {
			first = s
		} else {
			first.More = append(first.More, s.Key)
			first.New = first.New || s.New
		}
		anyCounted = anyCounted || counted
	}
	return first, anyCounted
}

func sameTarget(a, b identity.Backend) bool {
	return a.Workload != nil && a.Port == b.Port && a.Workload.Service == b.Workload.Service
}

// recordLocked adds one record to one edge, and reports whether it counts; see [Graph.Observe].
func (g *Graph) recordLocked(r *Record, key Key, client, server identity.Peer, via Dialled) (Sighting, bool) {
	s := Sighting{Key: key}
	n, at := g.entryLocked(key, r.isRequest())
	s.Folded = at != key
	if s.Folded && r.isRequest() {
		// The edge aggregates many hosts, and generated rules allow the addresses that it records. A request still awaits a
		// decision, so its addresses must not be recorded there.
		anonymous := *r
		anonymous.Client = netip.Addr{}
		anonymous.Server = netip.Addr{}
		r = &anonymous
	}
	if n != nil {
		tally := n.end(r)
		fromOpenSocket := r.Activity > 0
		if fromOpenSocket && tally.Allowed+tally.WouldDeny > 0 { // this end has already counted the connection
			g.refreshLocked(n, r, client, server, via)
			return s, false
		}
		if r.Late && tally.Heard >= r.Time.UnixNano() { // the log has not missed the record after all
			return s, false
		}
	} else {
		if r.Event == Usage {
			return s, false
		}
		s.New = true
		g.makeRoomLocked(at, r.Time)
		n, s.Folded = g.createLocked(at, r.isRequest())
		if n == nil {
			g.stats.Refused++
			s.Refused = true
			return s, true
		}
	}
	s.Application = n.Application
	wasAllowed := n.Allowed()
	before := n.shape()
	n.count(r)
	if n.Server == (End{}) && key.Server.Name != "" && !r.isRequest() {
		n.Names.note(DNSName(key.Server.Name), r.Time, maxMergedNames)
	}
	if r.Event != Usage {
		n.noteDetails(r, client, server, via, g.lim)
	} else {
		n.Last = ordered.Later(n.Last, r.Time)
	}
	if !wasAllowed && n.Allowed() {
		s.New = true
	}
	s.First = n.First
	g.noteShapeLocked(at, before, n.shape())
	g.markDirtyLocked(n)
	return s, true
}

// noteShapeLocked compares the shapes of an edge before and after a record. It counts a difference as news, and remembers
// an edge that has become an attempt at a closed port, because such edges are evicted first.
func (g *Graph) noteShapeLocked(k Key, before, after shape) {
	if after == before {
		return
	}
	g.news++
	if after.unanswered && !before.unanswered {
		account := accountOf(k)
		g.closed[account] = append(g.closed[account], k)
	}
}

// refreshLocked records that a known edge has an open connection.
func (g *Graph) refreshLocked(n *graphEntry, r *Record, client, server identity.Peer, via Dialled) {
	before := n.shape()
	n.noteDetails(r, client, server, via, g.lim)
	if n.shape() != before {
		g.news++
	}
	g.markDirtyLocked(n)
}
