package flow

import (
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// How describes how an edge was added to a baseline.
type How string

const (
	Learned  How = "learned"  // seen while the service was in mode learn
	Accepted How = "accepted" // accepted by a user, or imported
)

// Known is an edge of a baseline. The baselines of the client and the server each include it independently.
type Known struct {
	Key
	How      How
	At       time.Time // when it was first added
	ByClient bool      // in the baseline of the client's service
	ByServer bool      // in the baseline of the server's service
	Labelled bool      // see Edge.Labelled
}

// Baseline holds the edges that count as known behavior of each service. The baseline of a service
// is either open, and then learns every allowed edge, or locked. It is safe for concurrent use.
type Baseline struct {
	lim Limits

	mu      sync.Mutex
	known   map[Key]*Known
	clients map[End]int                    // number of known edges by account; see accountOf
	locked  map[identity.Service]time.Time // when each locked service was locked
	held    map[Key]string                 // edges that await review and count as unknown; see [Baseline.Hold]
	taught  map[identity.Service]struct{}  // services that have ever been open or have an edge; see [Baseline.Taught]
	dirty   map[Key]struct{}
	refused uint64
}

// NewBaseline returns an empty baseline in which every service is open. It uses only Edges and PerClient of lim.
func NewBaseline(lim Limits) *Baseline {
	return &Baseline{
		lim:     lim.withDefaults(),
		known:   make(map[Key]*Known),
		clients: make(map[End]int),
		locked:  make(map[identity.Service]time.Time),
		taught:  make(map[identity.Service]struct{}),
		dirty:   make(map[Key]struct{}),
	}
}

// Lock ends learning for a service that leaves mode learn. It is idempotent.
func (b *Baseline) Lock(s identity.Service, at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, ok := b.locked[s]; !ok {
		b.locked[s] = at
	}
}

// Open resumes learning for a service. Every service is initially open.
func (b *Baseline) Open(s identity.Service) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.locked, s)
	b.taught[s] = struct{}{}
}

// Taught reports whether a service has ever been in mode learn or has a known edge. If not, its
// empty baseline says nothing about its normal behavior.
func (b *Baseline) Taught(s identity.Service) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, taught := b.taught[s]
	return taught
}

// Locked reports whether the baseline of a service is locked, and since when.
func (b *Baseline) Locked(s identity.Service) (since time.Time, locked bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	since, locked = b.locked[s]
	return since, locked
}

// Hold sets the edges that await a decision (see [Holds]). They count as unknown even if they were learned.
func (b *Baseline) Hold(held map[Key]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.held = held
}

// Learn adds a new connection to the baseline of each of its services that is open, and reports whether it added
// anything. The connection must be allowed by policy, not merely let through by mode alert.
func (b *Baseline) Learn(s Sighting, at time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := s.Key
	if s.Folded {
		k = k.Wide()
	}
	added := b.learnLocked(k, at)
	for _, k := range s.More {
		learned := b.learnLocked(k, at)
		added = added || learned
	}
	return added
}

func (b *Baseline) learnLocked(k Key, at time.Time) bool {
	return b.addLocked(Known{Key: k, How: Learned, At: at, ByClient: b.openLocked(k.Client), ByServer: b.openLocked(k.Server)})
}

// Accept adds an edge to the baselines of both of its services, even if they are locked. It reports
// whether it added anything.
func (b *Baseline) Accept(k Key, at time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.addLocked(Known{
		Key:      k,
		How:      Accepted,
		At:       at,
		ByClient: k.Client.Kind == identity.Pod,
		ByServer: k.Server.Kind == identity.Pod,
	})
}

func (b *Baseline) openLocked(e End) bool {
	if e.Kind != identity.Pod {
		return false
	}
	_, locked := b.locked[e.Service]
	return !locked
}

// addLocked merges an edge into the baselines, and reports whether it is new to one of them. It ignores Labelled.
func (b *Baseline) addLocked(edge Known) bool {
	if !edge.ByClient && !edge.ByServer {
		return false
	}
	k := edge.Key.AnyNode()
	e := b.known[k]
	if e == nil {
		account := accountOf(k)
		if len(b.known) >= b.lim.Edges || b.clients[account] >= b.lim.PerClient {
			b.refused++
			return false
		}
		e = &Known{Key: k, How: edge.How, At: edge.At}
		b.known[k] = e
		b.clients[account]++
	}
	if edge.ByClient {
		b.taught[k.Client.Service] = struct{}{}
	}
	if edge.ByServer {
		b.taught[k.Server.Service] = struct{}{}
	}
	newToClient := edge.ByClient && !e.ByClient
	newToServer := edge.ByServer && !e.ByServer
	earlier := edge.At.Before(e.At)
	if earlier {
		e.At = edge.At
	}
	if newToClient || newToServer || earlier {
		e.ByClient = e.ByClient || edge.ByClient
		e.ByServer = e.ByServer || edge.ByServer
		b.dirty[k] = struct{}{}
	}
	return newToClient || newToServer
}

// Knows reports whether the edges of a sighting are in every locked baseline that applies to them.
// If not, it returns the service whose baseline lacks one, checking the server first.
func (b *Baseline) Knows(s Sighting) (lackedBy identity.Service, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	lackedBy, known = b.knowsLocked(s.Key)
	for i := 0; known && i < len(s.More); i++ {
		lackedBy, known = b.knowsLocked(s.More[i])
	}
	return lackedBy, known
}

func (b *Baseline) knowsLocked(k Key) (identity.Service, bool) {
	if b.checksLocked(k.Server) && !b.hasLocked(k, func(e *Known) bool { return e.ByServer }) {
		return k.Server.Service, false
	}
	if b.checksLocked(k.Client) && !b.hasLocked(k, func(e *Known) bool { return e.ByClient }) {
		return k.Client.Service, false
	}
	return identity.Service{}, true
}

// checksLocked reports whether an end is a service whose baseline is locked.
func (b *Baseline) checksLocked(e End) bool { return e.Kind == identity.Pod && !b.openLocked(e) }

// hasLocked reports whether an edge is known, is not held, and satisfies match.
func (b *Baseline) hasLocked(k Key, match func(*Known) bool) bool {
	// The baseline may have the outside address itself, or the edge into which many addresses were merged.
	for _, k := range [2]Key{k.AnyNode(), k.Wide()} {
		if e := b.known[k]; e != nil && match(e) && b.held[k] == "" {
			return true
		}
	}
	return false
}

// Of returns the baseline of one service, sorted by Key.
func (b *Baseline) Of(s identity.Service) []Known {
	end := End{Kind: identity.Pod, Service: s}
	return b.list(func(e *Known) bool {
		asClient := e.Client == end && e.ByClient
		asServer := e.Server == end && e.ByServer
		return asClient || asServer
	})
}

// All returns every known edge, sorted by Key.
func (b *Baseline) All() []Known { return b.list(func(*Known) bool { return true }) }

func (b *Baseline) list(want func(*Known) bool) []Known {
	b.mu.Lock()
	var out []Known
	for _, e := range b.known {
		if want(e) && b.held[e.Key] == "" {
			out = append(out, *e)
		}
	}
	b.mu.Unlock()
	slices.SortFunc(out, func(a, b Known) int { return a.Key.Compare(b.Key) })
	return out
}

// Refused returns the number of sightings that were dropped because the baseline was full.
func (b *Baseline) Refused() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.refused
}
