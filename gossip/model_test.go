package gossip

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// world simulates a cluster step by step. Its network loses, delays and duplicates messages, and can be partitioned.
type world struct {
	t      *testing.T
	random *rand.Rand
	now    time.Time
	nodes  []*member
	wire   []letter
	loss   int // percentage of lost messages
	side   []int
	wrote  []Record // every record that any node has written

	streamLoss int           // percentage of lost messages over TCP
	received   func(*member) // if set, it is called after each message
}

type member struct {
	name  string
	key   ed25519.PrivateKey
	skew  time.Duration
	state *State
	queue map[string]*spread
	owned map[string]string // the expected endpoints of this node
	lost  int               // the length of world.wrote when this node last lost its disk

	stamped map[string]Timestamp // its last write of each key, so that a timestamp identifies a write even after a lost disk
}

// spread is a queued broadcast. It is sent in full first, and then as a brief announcement if it has one.
type spread struct {
	full, brief []byte
	left        int
}

type letter struct {
	from, to int
	message  []byte
	reliable bool // sent over TCP
}

func newWorld(t *testing.T, n int, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1_800_000_000, 0), side: make([]int, n)}
	for i := range n {
		var s [ed25519.SeedSize]byte
		binary.BigEndian.PutUint64(s[:], uint64(i)+seed)
		m := &member{name: fmt.Sprintf("n%d", i), key: ed25519.NewKeyFromSeed(s[:]), owned: map[string]string{}, stamped: map[string]Timestamp{},
			skew: time.Duration(w.random.IntN(10)-5) * time.Hour}
		w.start(m)
		w.nodes = append(w.nodes, m)
	}
	w.pinAll()
	return w
}

func (w *world) start(m *member) {
	m.queue = map[string]*spread{}
	m.state = NewState(StateConfig{Node: m.name, Key: m.key, Now: func() time.Time { return w.now.Add(m.skew) },
		Broadcast: func(name string, full, brief []byte) { m.queue[name] = &spread{full, brief, 12} }})
}

func (w *world) pinAll() {
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if err := a.state.Pin(b.name, b.key.Public().(ed25519.PublicKey)); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

// step advances the simulation. Each node gossips to two others and occasionally starts anti-entropy with one. The
// messages are then delivered in random order.
func (w *world) step() {
	w.now = w.now.Add(100 * time.Millisecond)
	for i, m := range w.nodes {
		for range 2 {
			to := w.random.IntN(len(w.nodes))
			for _, name := range slices.Sorted(maps.Keys(m.queue)) {
				s := m.queue[name]
				message := s.full
				if s.left <= 6 && s.brief != nil {
					message = s.brief
				}
				w.wire = append(w.wire, letter{i, to, message, false})
				if s.left--; s.left == 0 {
					delete(m.queue, name)
				}
			}
		}
		if w.random.IntN(10) == 0 {
			w.wire = append(w.wire, letter{i, w.random.IntN(len(w.nodes)), m.state.Summary(), false})
		}
	}
	w.deliver()
}

func (w *world) deliver() {
	letters := w.wire
	w.wire = nil
	w.random.Shuffle(len(letters), func(i, j int) { letters[i], letters[j] = letters[j], letters[i] })
	for _, l := range letters {
		switch {
		case l.from == l.to || w.side[l.from] != w.side[l.to]:
			continue
		case !l.reliable && w.random.IntN(100) < w.loss, l.reliable && w.random.IntN(100) < w.streamLoss:
			continue
		case w.random.IntN(5) == 0: // delayed
			w.wire = append(w.wire, l)
			continue
		case w.random.IntN(20) == 0: // duplicated
			w.wire = append(w.wire, l)
		}
		replies, err := w.nodes[l.to].state.Receive(w.nodes[l.from].name, l.message)
		if err != nil {
			w.t.Fatalf("%s refuses a message: %v", w.nodes[l.to].name, err)
		}
		if w.received != nil {
			w.received(w.nodes[l.to])
		}
		for _, r := range replies {
			w.wire = append(w.wire, letter{l.to, l.from, r, true})
		}
	}
}

func (w *world) act() {
	m := w.nodes[w.random.IntN(len(w.nodes))]
	switch x := w.random.IntN(100); {
	case x < 50:
		var batch []Entry
		for range 1 + w.random.IntN(3) {
			e := Entry{Key: fmt.Sprintf("pod-%d", w.random.IntN(40))}
			delete(m.owned, e.Key)
			if w.random.IntN(3) > 0 {
				e.Value = make([]byte, 1+w.random.IntN(300))
				e.Value[0] = byte(w.random.IntN(256))
				m.owned[e.Key] = string(e.Value)
			}
			batch = slices.DeleteFunc(batch, func(o Entry) bool { return o.Key == e.Key })
			batch = append(batch, e)
		}
		if _, err := m.state.Write(Endpoints, batch...); err != nil {
			w.t.Fatal(err)
		}
	case x < 85:
		var value []byte
		if w.random.IntN(4) > 0 {
			value = make([]byte, 1+w.random.IntN(2000))
			value[0] = byte(w.random.IntN(256))
		}
		rec, err := m.state.Set("policy", fmt.Sprintf("p%d", w.random.IntN(30)), value)
		if err != nil {
			w.t.Fatal(err)
		}
		w.wrote = append(w.wrote, rec)
	case x < 90:
		w.crash(m)
	case x < 93: // the node restarts with an empty disk and publishes its endpoints again
		m.lost = len(w.wrote)
		w.start(m)
		w.pinAll()
		for _, k := range slices.Sorted(maps.Keys(m.owned)) {
			if _, err := m.state.Write(Endpoints, Entry{Key: k, Value: []byte(m.owned[k])}); err != nil {
				w.t.Fatal(err)
			}
		}
	case x < 97:
		for i := range w.side {
			w.side[i] = w.random.IntN(2)
		}
	default:
		clear(w.side)
	}
}

// crash restarts a node from its disk, which lacks the last change that the node has sent. Its next change is another.
func (w *world) crash(m *member) {
	saved := must(m.state.Snapshot())
	must(m.state.Write(Endpoints, Entry{Key: "unsaved", Value: []byte{1}}))
	w.step()

	w.start(m)
	if err := m.state.Restore(saved); err != nil {
		w.t.Fatal(err)
	}
	m.state.resume()
	w.pinAll()
	m.owned["started"] = w.now.String()
	must(m.state.Write(Endpoints, Entry{Key: "started", Value: []byte(m.owned["started"])}))
}

// converged reports whether all nodes have the same summary.
func (w *world) converged() bool {
	first := w.nodes[0].state.Summary()
	for _, m := range w.nodes {
		if !bytes.Equal(m.state.Summary(), first) {
			return false
		}
	}
	return true
}

// steps returns the number of steps in each round. Set BULKHEAD_STEPS for a longer run.
func steps(t *testing.T) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv("BULKHEAD_STEPS"), "200"))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// After random writes, message loss, partitions and crashes, all nodes converge. Each node then has the endpoints of
// every owner and the latest write to every replicated key.
func TestModel(t *testing.T) {
	seed := testseed.Get(t)
	for round := range uint64(6) {
		w := newWorld(t, 2+int(round)*2, seed+round)
		w.loss = int(round) * 5
		for range steps(t) {
			w.act()
			w.step()
		}
		clear(w.side)
		quiet := 0
		for ; !w.converged() && quiet < 1000; quiet++ {
			w.step()
		}
		if !w.converged() {
			t.Fatalf("round %d: no agreement after %d quiet steps", round, quiet)
		}
		for _, owner := range w.nodes {
			for _, m := range w.nodes {
				got := map[string]string{}
				for _, e := range m.state.Entries(owner.name, Endpoints) {
					got[e.Key] = string(e.Value)
				}
				if !maps.Equal(got, owner.owned) {
					t.Fatalf("round %d: %s holds %d endpoints of %s, which has %d", round, m.name, len(got), owner.name, len(owner.owned))
				}
			}
		}
		w.checkReplicated(round)
		t.Logf("%d nodes, %d %% loss: agreed after %d quiet steps", len(w.nodes), w.loss, quiet)
	}
}

// checkReplicated verifies that every node has the winning write of each key. A write may be missing only if its author
// lost its disk afterwards.
func (w *world) checkReplicated(round uint64) {
	winners := map[ID]Record{}
	for _, r := range w.wrote {
		if old, ok := winners[r.ID()]; !ok || r.beats(&old) {
			winners[r.ID()] = r
		}
	}
	for id, want := range winners {
		for _, m := range w.nodes {
			got, ok := m.state.replicated.records[id]
			if ok && got.Time == want.Time && bytes.Equal(got.Value, want.Value) {
				continue
			}
			if author := w.named(want.Node); author.lost <= slices.IndexFunc(w.wrote, func(r Record) bool { return r.hash() == want.hash() }) {
				w.t.Fatalf("round %d: %s holds %s of %s for %s, want %s of %s", round, m.name, got.Time, got.Node, id.Key, want.Time, want.Node)
			}
		}
	}
}

func (w *world) named(name string) *member {
	for _, m := range w.nodes {
		if m.name == name {
			return m
		}
	}
	w.t.Fatalf("no node %q", name)
	return nil
}
