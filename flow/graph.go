package flow

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Limits bounds what a Graph keeps. A field that is zero takes the default named beside it.
type Limits struct {
	Edges      int // all edges: 65536, some 600 bytes each
	PerClient  int // edges that one client may cause, so that its scan leaves room for the others: 4096
	WorldAddrs int // world addresses kept apart per (service, direction, protocol, port): 8, as many as a policy lists
	WorldNames int // hosts of the world known by name, likewise: 64
	Workloads  int // workloads named per end of an edge: 16
	VIPs       int // virtual addresses named per edge: 4
	Names      int // DNS names kept per edge, with aliases: 8
	Backends   int // services and ports behind one virtual address: 16
}

func (l Limits) withDefaults() Limits {
	set := func(field *int, to int) {
		if *field <= 0 {
			*field = to
		}
	}
	set(&l.Edges, 65536)
	set(&l.PerClient, 4096)
	set(&l.WorldAddrs, fewAddresses)
	set(&l.WorldNames, 64)
	set(&l.Workloads, 16)
	set(&l.VIPs, 4)
	set(&l.Names, 8)
	set(&l.Backends, 16)
	return l
}

// Stats counts what a Graph could not keep as it came. Nothing is dropped without one of these.
type Stats struct {
	Edges    int    `json:"edges"`    // in the graph now
	Refused  uint64 `json:"refused"`  // records that would have made an edge beyond Limits.Edges or PerClient
	Folded   uint64 `json:"folded"`   // groups of world addresses folded to "world"
	Unsided  uint64 `json:"unsided"`  // records that do not say who opened the connection, or to where
	Backends uint64 `json:"backends"` // backends of a virtual address beyond Limits.Backends
}

// Graph folds flow records to edges. All methods may be called from any goroutine.
type Graph struct {
	lim Limits

	mu      sync.Mutex
	edges   map[Key]*node
	clients map[End]int   // edges that each client caused, see charge
	closed  map[End][]Key // of these, attempts at closed ports
	world   map[groupKey]*group
	dirty   []*node          // changed since Dirty was called; a node is in it once
	removed map[Key]struct{} // saved edges folded away since Dirty was called
	stats   Stats
	news    uint64 // see News

	fruitless map[bool]time.Time // when makeRoomLocked last found nothing: for one client (true), and for all
}

// node is an edge with its bookkeeping.
type node struct {
	Edge
	dirty bool // in Graph.dirty
	saved bool // Dirty handed it out before, or Restore brought it: a store may hold it
}

// NewGraph makes an empty graph.
func NewGraph(lim Limits) *Graph {
	return &Graph{
		lim:     lim.withDefaults(),
		edges:   make(map[Key]*node),
		clients: make(map[End]int),
		closed:  make(map[End][]Key),
		world:   make(map[groupKey]*group),
		removed: make(map[Key]struct{}),

		fruitless: make(map[bool]time.Time),
	}
}

// Sighting is what Observe made of a record.
type Sighting struct {
	Key     Key   // with the exact address of the world, also when the edge is folded
	New     bool  // the graph had no such edge, or had only ever seen it refused
	Folded  bool  // the edge is one of many world addresses that are kept as one
	Refused bool  // a bound was reached: the edge is not in the graph
	More    []Key // further edges, when several services or ports stand behind a virtual address

	Application Application // that is known to be spoken on it
	First       time.Time   // when the edge was met first
}

// Observe folds a record into the graph. Client and server are the record's addresses with their
// names; backends are what stands behind the server's address, protocol and port when that is
// virtual (View.Backends), else nil. It returns false, and changes no edge, for what is not a
// connection (Spoof, Raw), for Usage of an edge that was never opened, and for a record that does not
// say who opened the connection.
//
// Denied records, and new connections that only mode alert let through, are kept but never make an edge
// Allowed. Usage carries increments since the last one of the same peer. A record that is Late is
// false as well where the same end reported its edge since.
func (g *Graph) Observe(r Record, client, server identity.Peer, backends []identity.Backend) (Sighting, bool) {
	return g.ObserveNamed(r, client, server, backends, nil)
}

// ObserveNamed is Observe for a client that knew the server by DNS names: an edge to a host of the world is
// one of its name, whatever address that has. Where there are several names, each gets its edge.
func (g *Graph) ObserveNamed(r Record, client, server identity.Peer, backends []identity.Backend, names []string) (Sighting, bool) {
	return g.ObserveLookups(r, client, server, backends, slices.Collect(slices.Chunk(names, 1)))
}

// ObserveLookups is like ObserveNamed for the result of [Names.Lookups]. The edge of a lookup is that of its first name
// outside the cluster, and keeps all of its names, because a rule for any of them allows it.
func (g *Graph) ObserveLookups(r Record, client, server identity.Peer, backends []identity.Backend, lookups [][]string) (Sighting, bool) {
	if r.Event != NewConnection && r.Event != Denied && r.Event != Usage {
		return Sighting{}, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !sided(&r) {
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
	defer g.noteNamesLocked(key, lookups, r.Time)
	if keys := g.namedLocked(key, lookups); len(keys) > 0 {
		return g.observeNames(&r, key, keys, client, server)
	}
	return g.foldLocked(&r, key, client, server, via)
}

func dialled(r *Record, server identity.Peer) Dialled {
	return Dialled{Name: server.Network, Key: identity.VIPKey{Addr: r.Server, Protocol: r.Protocol, Port: r.Port}}
}

// sided says whether a record tells both ends, the direction, and the port if there must be one.
func sided(r *Record) bool {
	return (r.Direction == policy.Egress || r.Direction == policy.Ingress) &&
		r.Client.IsValid() && r.Server.IsValid() &&
		r.Protocol != identity.AnyProtocol && (r.Port != 0 || !r.Protocol.HasPorts())
}

// observeVIP records a connection to a virtual address for what stands behind it: the backend's
// service and the backend's port. Which of several the connection went to is not known here,
// so each gets its edge.
func (g *Graph) observeVIP(r *Record, key Key, client, server identity.Peer, backends []identity.Backend) (Sighting, bool) {
	via := dialled(r, server)
	var first Sighting
	ok, n := false, 0
	for i, b := range backends {
		if b.Workload == nil || slices.ContainsFunc(backends[:i], func(o identity.Backend) bool { return sameTarget(o, b) }) {
			continue
		}
		if n++; n > g.lim.Backends {
			g.stats.Backends++
			continue
		}
		key.Server, key.Port = EndOf(identity.Peer{Kind: identity.Pod, Workload: b.Workload}), b.Port
		s, folded := g.foldLocked(r, key, client, identity.Peer{}, via)
		switch {
		case n == 1:
			first = s
		default:
			first.More = append(first.More, s.Key)
			first.New = first.New || s.New
		}
		ok = ok || folded
	}
	return first, ok
}

func sameTarget(a, b identity.Backend) bool {
	return a.Workload != nil && a.Port == b.Port && a.Workload.Service == b.Workload.Service
}

// foldLocked adds one record to one edge.
func (g *Graph) foldLocked(r *Record, key Key, client, server identity.Peer, via Dialled) (Sighting, bool) {
	s := Sighting{Key: key}
	at, isFolded := g.placeLocked(key)
	s.Folded = isFolded
	n := g.edges[at]
	if n != nil && r.Activity > 0 && n.end(r).Allowed+n.end(r).WouldDeny > 0 {
		g.refreshLocked(n, r, client, server, via)
		return s, false
	}
	if n != nil && r.Late && n.end(r).Heard >= r.Time.UnixNano() {
		return s, false
	}
	if n == nil {
		if r.Event == Usage {
			return s, false
		}
		s.New = true
		g.makeRoomLocked(at, r.Time)
		if n, s.Folded = g.addLocked(at); n == nil {
			g.stats.Refused++
			s.Refused = true
			return s, true
		}
	}
	s.Application = n.Application
	wasAllowed, was := n.Allowed(), n.shape()
	n.count(r)
	if r.Event != Usage {
		n.meet(r, client, server, via, g.lim)
	} else if r.Time.After(n.Last) {
		n.Last = r.Time
	}
	s.New, s.First = s.New || !wasAllowed && n.Allowed(), n.First
	if is := n.shape(); is != was {
		g.news++
		if is.unanswered && !was.unanswered {
			payer := charge(at)
			g.closed[payer] = append(g.closed[payer], at)
		}
	}
	g.markLocked(n)
	return s, true
}

// refreshLocked records that a known edge has an open connection.
func (g *Graph) refreshLocked(n *node, r *Record, client, server identity.Peer, via Dialled) {
	was := n.shape()
	n.meet(r, client, server, via, g.lim)
	if n.shape() != was {
		g.news++
	}
	g.markLocked(n)
}

// end is the one that reported a record.
func (e *Edge) end(r *Record) *Tally {
	if r.Direction == policy.Egress {
		return &e.AtClient
	}
	return &e.AtServer
}

// count adds a record's numbers to the end that reported it.
func (e *Edge) count(r *Record) {
	t := e.end(r)
	e.Times.note(r.Time)
	t.Heard = max(t.Heard, r.Time.UnixNano())
	t.Bytes += r.Bytes
	n := r.Count
	if r.Event != Usage {
		n = max(n, 1)
	}
	switch {
	case r.Event == Usage && t.Allowed == 0 && t.WouldDeny > 0:
		if t.Unanswered >= t.WouldDeny { // more attempts at a closed port
			t.Unanswered += n
		}
		t.WouldDeny += n // counters have no verdict, so that of the first connection applies
	case r.Unanswered && r.Verdict == policy.Allow:
		t.Unanswered += n
	case r.Event == Usage:
		if t.Allowed > 0 || t.Unanswered > 0 { // the port was opened since
			t.Allowed += n
		}
	case r.Event == Denied || r.Verdict == policy.Deny:
		t.Denied += n
	case r.Verdict == policy.Alert:
		t.WouldDeny += n
		if r.Unanswered {
			t.Unanswered += n
		}
	default:
		t.Allowed += n
	}
}

// meet notes when, and who it was.
func (e *Edge) meet(r *Record, client, server identity.Peer, via Dialled, lim Limits) {
	if e.First.IsZero() || r.Time.Before(e.First) {
		e.First = r.Time
	}
	if r.Time.After(e.Last) {
		e.Last = r.Time
	}
	e.Activity = max(e.Activity, r.Activity)
	if w := client.Workload; w != nil && client.Kind == identity.Pod {
		e.Clients.note(Member{w.Namespace, w.Name}, r.Time, lim.Workloads)
		if !w.Since.IsZero() && r.Time.Sub(w.Since) < starting {
			e.Early, e.Adopted = e.Early || !w.Adopted, e.Adopted || w.Adopted
		}
	}
	if w := server.Workload; w != nil && server.Kind == identity.Pod {
		e.Servers.note(Member{w.Namespace, w.Name}, r.Time, lim.Workloads)
	}
	if via.Key.Addr.IsValid() {
		e.VIPs.note(via, r.Time, lim.VIPs)
	}
	if e.Server.Kind == identity.World && e.Server.Name != "" {
		e.Names.note(DNSName(e.Server.Name), r.Time, lim.Names)
	}
	_, toNode := e.Server.NodeName()
	_, fromNode := e.Client.NodeName()
	switch {
	case toNode && !via.Key.Addr.IsValid(), e.Server.Kind == identity.World && !e.Server.Addr.IsValid():
		e.Addrs.note(r.Server, r.Time, lim.Workloads)
	case fromNode, e.Client.Kind == identity.World && !e.Client.Addr.IsValid():
		e.Addrs.note(r.Client, r.Time, lim.Workloads)
	}
}

// charge is who pays for an edge. A workload pays for what it opens; anybody else shares one account
// per server, so that a scan from outside takes nothing from the workloads.
func charge(k Key) End {
	if k.Client.Kind == identity.Pod {
		return k.Client
	}
	return End{Kind: k.Client.Kind, Service: k.Server.Service}
}

func (g *Graph) markLocked(n *node) {
	if !n.dirty {
		n.dirty = true
		g.dirty = append(g.dirty, n)
	}
}

// Edges returns a copy of all edges, sorted by Key.
func (g *Graph) Edges() []Edge {
	g.mu.Lock()
	nodes := slices.AppendSeq(make([]*node, 0, len(g.edges)), maps.Values(g.edges))
	g.mu.Unlock()
	slices.SortFunc(nodes, func(a, b *node) int { return a.Key.Compare(b.Key) }) // keys never change
	out := make([]Edge, len(nodes))
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, n := range nodes {
		out[i] = n.clone()
	}
	return out
}

// Edge returns a copy of one edge. A world address that was folded is found by its exact key too.
func (g *Graph) Edge(k Key) (Edge, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.edges[k]
	if n == nil {
		n = g.edges[k.Wide()]
	}
	if n == nil {
		return Edge{}, false
	}
	return n.clone(), true
}

// Stats returns the counters.
func (g *Graph) Stats() Stats {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.stats
	s.Edges = len(g.edges)
	return s
}
