// Package crowd simulates many gossip members for one real daemon.
//
// Each member has a real signed state, whose calls the daemon's own code publishes. The members answer probes and queries,
// and fetch the daemon's state, over encrypted UDP and TCP. They share one copy of the cluster's state, which is always
// current, so they send nothing to each other. The crowd runs until its process ends, and an error ends the process.
package crowd

import (
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/edgeshare"
)

// Crowd is the members of a [Model].
type Crowd struct {
	Model
	wire

	members []*member
	byAddr  map[netip.Addr]*member
	shared  *gossip.State // that of the first member
	index   *edgeshare.Index
	agreed  atomic.Bool // see Agrees
	clock   time.Time   // of the members' publications

	mu       sync.Mutex
	requests map[string]int // of the daemon, by name
	waiting  map[uint64]chan response
	echoes   map[string]echo
}

type member struct {
	number int
	name   string
	meta   []byte
	state  *gossip.State
	edges  *edgeshare.Own
	dead   atomic.Bool

	broadcast atomic.Pointer[[]byte] // its latest
}

// acceptAll implements [edgeshare.Rules].
type acceptAll struct{}

func (acceptAll) Accepts(*flow.Edge) bool { return true }
func (acceptAll) ArchiveVersion() uint64  { return 0 }

// New returns a crowd whose members have published their pods and calls, and have withdrawn what is redundant.
func New(model Model, labelsOf func(Pod) map[string]string) *Crowd {
	c := &Crowd{
		Model:    model,
		byAddr:   map[netip.Addr]*member{},
		index:    edgeshare.NewIndex("", acceptAll{}, slog.New(slog.DiscardHandler)),
		clock:    time.Now(),
		requests: map[string]int{},
		waiting:  map[uint64]chan response{},
		echoes:   map[string]echo{},
	}
	for number := range model.Nodes {
		m := c.addMember(number)
		var endpoints []gossip.Entry
		for _, p := range model.Pods(number) {
			endpoints = append(endpoints, endpointOf(p, labelsOf(p)))
		}
		c.write(m, gossip.Endpoints, endpoints...)
		c.write(m, gossip.Edges, edgeshare.Marker())
		m.edges.Queue(model.Edges(number, c.clock, Connections), nil)
	}

	for quiet := 0; quiet < 2; c.clock = c.clock.Add(edgeshare.WithdrawDelay) {
		quiet++
		for concurrent := range slices.Chunk(c.members, 1+model.Nodes/50) {
			c.index.Sync(c.shared)
			for _, m := range concurrent {
				if entries, _ := m.edges.Take(c.clock); c.write(m, gossip.Edges, entries...) {
					quiet = 0
				}
			}
		}
	}
	return c
}

func (c *Crowd) addMember(number int) *member {
	m := &member{number: number, name: NodeName(number)}
	seed := sha256.Sum256([]byte(m.name))
	key := ed25519.NewKeyFromSeed(seed[:])
	public := key.Public().(ed25519.PublicKey)
	meta := must(cbor.Marshal(map[int]any{1: []byte(public), 4: "crowd", 7: protocol}))
	m.meta = must(cbor.Marshal([][]byte{meta, ed25519.Sign(key, append([]byte("bulkhead member 1\x00"+m.name+"\x00"), meta...))}))
	m.edges = edgeshare.NewOwn(m.name, c.index)
	m.state = gossip.NewState(gossip.StateConfig{
		Node: m.name, Key: key, Now: time.Now, Broadcast: func(_ string, full, _ []byte) { m.broadcast.Store(&full) },
	})

	c.members = append(c.members, m)
	c.byAddr[NodeAddr(number)] = m
	c.shared = c.members[0].state
	check(c.shared.Pin(m.name, public))
	return m
}

func endpointOf(p Pod, labels map[string]string) gossip.Entry {
	ports := [][]any{{"http", uint8(identity.TCP), serverPort}, {"metrics", uint8(identity.TCP), 9090}}
	fields := map[int]any{1: p.Service.Namespace, 2: p.name(), 3: p.Service.Name, 4: labels, 6: [][]byte{p.Addr.AsSlice()}, 7: ports, 8: true}
	return gossip.Entry{Key: fmt.Sprintf("%x", sha256.Sum256([]byte(p.name()))), Value: must(cbor.Marshal(fields))}
}

// write changes the state of a member and the shared copy, and reports whether there was a difference.
func (c *Crowd) write(m *member, kind gossip.Kind, entries ...gossip.Entry) bool {
	changed := must(m.state.Write(kind, entries...))
	for _, contents := range must(m.state.Receive(m.name, c.shared.Request(m.name, kind))) {
		must(c.shared.Receive(m.name, contents))
	}
	c.shared.TakeChanges() // they would accumulate
	return changed
}

// Refresh makes a member publish new counts of all its calls. The result announces that over [gossip.Full] intervals.
// As an average member does, the daemon then receives the broadcast that many times, and passes the change on once.
func (c *Crowd) Refresh(number int) (announce func()) {
	m := c.members[number]
	outdated := c.shared.Request(m.name, gossip.Edges)
	m.edges.Queue(c.Edges(number, time.Now(), Connections+1), nil)
	entries, _ := m.edges.Take(c.clock.Add(edgeshare.Refresh))
	c.write(m, gossip.Edges, entries...)
	broadcast := *m.broadcast.Load()
	return func() {
		for range gossip.Full {
			c.sendPacket(append([]byte{userMsg}, c.anyMember().frame(broadcast)...))
			time.Sleep(gossip.Interval)
		}
		c.send(c.anyMember(), outdated)
	}
}

// Size describes the state that a joining node copies.
type Size struct{ EndpointBytes, EdgeBytes, Descriptions int }

// SizeOf measures a copy of the cluster's state.
func SizeOf(state *gossip.State) (out Size) {
	for _, owner := range state.Owners() {
		for _, e := range state.Entries(owner, gossip.Endpoints) {
			out.EndpointBytes += len(e.Key) + len(e.Value)
		}
		for _, e := range state.Entries(owner, gossip.Edges) {
			out.EdgeBytes += len(e.Key) + len(e.Value)
			if !strings.HasPrefix(e.Key, "@") {
				out.Descriptions++
			}
		}
	}
	return out
}

// State returns the members' copy of the cluster's state.
func (c *Crowd) State() *gossip.State { return c.shared }

// TakeRequests returns the number of the daemon's requests since the last call, by name.
func (c *Crowd) TakeRequests() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer clear(c.requests)
	return maps.Clone(c.requests)
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
