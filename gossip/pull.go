package gossip

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// pull requests a bundle with all records that its sender lacks.
type pull struct {
	_       struct{} `cbor:",toarray"`
	Parts   []uint64 // the hashes of the sender's keys
	Held    []digest // its recent states, which narrow the response to the records that changed since
	Partial []progress
}

const (
	maxHeld = 32 // states in a pull
	// maxPulls is the number of members that a node asks as soon as they offer a change. With more than one, a lost
	// packet rarely delays it.
	maxPulls = 3
	// firstRetry is the delay before a pull is repeated. It doubles up to [Exchange].
	firstRetry = 250 * time.Millisecond
)

func (p *pull) check() error {
	if len(p.Parts) != parts || len(p.Held) > maxHeld || len(p.Partial) > maxTransfers {
		return fmt.Errorf("%d parts, %d states and %d transfers, want %d, at most %d and at most %d",
			len(p.Parts), len(p.Held), len(p.Partial), parts, maxHeld, maxTransfers)
	}
	if slices.ContainsFunc(p.Partial, func(t progress) bool { return len(t.Missing) > maxBurst }) {
		return fmt.Errorf("a request for more than %d pieces", maxBurst)
	}
	return nil
}

// lag is a record that a member has and this node lacks.
type lag struct {
	head  recordHead
	since time.Time // when this node fell behind that member
}

// lacks reports whether a write is newer than this node's record of its key.
func (s *State) lacks(h recordHead) bool {
	mine, had := s.replicated.records[ID{Class: h.Class, Key: h.Key}]
	// Heads carry no value, so two writes with the same time and node count as equal.
	theirs := Record{Time: h.Time, Node: h.Node, Value: mine.Value, rank: h.Rank}
	return !had || theirs.beats(&mine)
}

// noteLag records that a member has a write which this node lacks, and reports whether that was unknown.
func (s *State) noteLag(member string, h recordHead) bool {
	s.pruneLags()
	l, known := s.lags[member]
	if !known {
		l.since = s.clock.now()
	}
	s.lags[member] = lag{h, l.since}
	signal(s.fellBehind)
	return l.head != h
}

// pruneLags forgets the writes that have arrived, and those of nodes that are no members.
func (s *State) pruneLags() {
	maps.DeleteFunc(s.lags, func(member string, l lag) bool { return s.pins[member] == nil || !s.lacks(l.head) })
}

// Behind returns the members that have announced changes of replicated keys which this node has lacked for at least some
// time, sorted.
func (s *State) Behind(atLeast time.Duration) (members []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pruneLags()
	for member, l := range s.lags {
		if s.clock.now().Sub(l.since) >= atLeast {
			members = append(members, member)
		}
	}
	slices.Sort(members)
	return members
}

// onOffer requests a bundle if this node lacks an offered write, unless enough requests are under way.
func (s *State) onOffer(from string, offered []recordHead) [][]byte {
	i := slices.IndexFunc(offered, s.lacks)
	if i < 0 || !s.noteLag(from, offered[i]) {
		return nil
	}

	offers := 0
	for _, l := range s.lags {
		if l.head == offered[i] {
			offers++
		}
	}
	if offers > maxPulls {
		return nil
	}
	return [][]byte{s.pullLocked()}
}

// pullMessage returns a request for everything that this node lacks.
func (s *State) pullMessage() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pullLocked()
}

func (s *State) pullLocked() []byte {
	s.markState()
	return encode(msgPull, &pull{
		Parts:   s.replicated.hashes[:],
		Held:    s.ancestry.latestHeld(maxHeld),
		Partial: s.transfers.incomplete(s.ancestry.includes),
	})
}

// onPull responds with the pieces of a bundle. It prefers a bundle that the sender has in part, so that a slow transfer
// ends although the keys keep changing.
func (s *State) onPull(p *pull) (out [][]byte, err error) {
	b := s.bundleFor(p)
	if urgent := s.urgentOf(b.Records); len(urgent) > 0 {
		out = append(out, encode(msgWrite, &records{List: urgent}))
	}

	t := s.transfers.resume(p.Partial, s.clock.now())
	if t == nil {
		t = s.transfers.encode(b, s.clock.now())
	}
	return append(out, t.missing(p.Partial)...), nil
}

// bundleFor returns the records in the parts that differ which have changed since the last state that both nodes had.
func (s *State) bundleFor(p *pull) *bundle {
	b := &bundle{Base: combineHashes((*[parts]uint64)(p.Parts)), Result: s.markState()}
	var common uint64
	for _, d := range p.Held {
		common = max(common, s.ancestry.states[d].revision)
	}

	for id, revision := range s.replicated.revisions {
		if revision > common && p.Parts[partOf(id)] != s.replicated.hashes[partOf(id)] {
			b.Records = append(b.Records, s.replicated.records[id])
		}
	}
	slices.SortFunc(b.Records, compareKeys) // members with the same state then send the same pieces
	return b
}

func compareKeys(a, b Record) int {
	return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(a.Key, b.Key))
}

// onPiece stores a piece of a requested bundle, and merges the bundle once it is complete.
func (s *State) onPiece(from string, p *piece) ([][]byte, error) {
	s.markState()
	if s.ancestry.states[p.Result].held {
		delete(s.lags, from)
		return nil, nil
	}
	b, err := s.transfers.receive(p, s.clock.now())
	if b == nil || !s.ancestry.includes(b.Base) { // the base is lost if this node has restarted since its request
		return nil, err
	}

	changed, err := s.mergeBundle(b, p)
	if !changed || err != nil {
		delete(s.lags, from) // the member has nothing else that this node accepts
	}
	return nil, err
}

// catchUp repeats the requests for announced changes until they have arrived. If their members are down, anti-entropy
// finds any other that has them.
func (g *Cluster) catchUp(ctx context.Context) {
	var retry <-chan time.Time // nil while no request is open, so that an idle node stays asleep
	delay := firstRetry
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.State.fellBehind:
			if retry == nil {
				delay = firstRetry
				retry = time.After(delay)
			}
		case <-retry:
			retry = nil
			ahead := slices.DeleteFunc(g.State.Behind(0), func(node string) bool { return g.member(node) == nil })
			if len(ahead) > 0 {
				g.reply(ahead[rand.N(len(ahead))], g.State.pullMessage())
				delay = min(2*delay, Exchange)
				retry = time.After(delay)
			}
		}
	}
}
