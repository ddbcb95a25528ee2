package gossip

import (
	"cmp"
	"fmt"
	"slices"
)

// Replicated keys travel in bundles. A bundle has the records that lead from one state of all keys to another, and a node
// merges it in one step, and only if its own state includes the first. Every node therefore holds only whole changes,
// together with the changes that their writers had seen, and any node can bring any other up to date. A change that
// no node received is simply absent, so no later change waits for it.
//
// Source: the causal delta-merging condition of Almeida et al., "Delta State Replicated Data Types", 2018.

// digest identifies a state of all replicated keys.
type digest = uint64

// bundle has the records that a node which includes the state Base needs in order to include the state Result.
type bundle struct {
	_            struct{} `cbor:",toarray"`
	Base, Result digest
	Records      []Record
}

// maxAncestors limits the earlier states that a node remembers. A bundle with an older base is fetched again.
const maxAncestors = 1024

// ancestry has the recent states that this node's keys include.
type ancestry struct {
	order  []digest // oldest first
	states map[digest]ancestor
}

type ancestor struct {
	held     bool   // this node had exactly that state; otherwise only the sender of a bundle vouches for it
	revision uint64 // of the keys at that time, if held
}

func (a *ancestry) add(d digest, state ancestor) {
	if !a.includes(d) {
		a.order = append(a.order, d)
	} else if !state.held {
		return
	}
	a.states[d] = state

	if len(a.order) > maxAncestors {
		delete(a.states, a.order[0])
		a.order = a.order[1:]
	}
}

func (a *ancestry) includes(d digest) bool {
	_, included := a.states[d]
	return included
}

// latestHeld returns up to n states that this node had, newest first.
func (a *ancestry) latestHeld(n int) (out []digest) {
	for _, d := range slices.Backward(a.order) {
		if a.states[d].held && len(out) < n {
			out = append(out, d)
		}
	}
	return out
}

// markState adds the current state of the keys to the ancestry, and returns its digest.
func (s *State) markState() digest {
	d := combineHashes(&s.replicated.hashes)
	s.ancestry.add(d, ancestor{held: true, revision: s.replicated.revision})
	return d
}

// publish broadcasts the records that this node has just written onto the state base.
func (s *State) publish(base digest, written []Record) {
	if len(written) == 0 {
		return
	}
	for _, rec := range s.urgentOf(written) {
		s.announceRecord(&rec)
	}

	b := &bundle{Base: base, Result: s.markState(), Records: written}
	s.spread(s.transfers.encode(b, s.clock.now()).piece(0), written)
}

// spread broadcasts a bundle if it fits into a packet, and otherwise offers it. p is a piece of it, or nil if the bundle
// must not be forwarded. fresh has those of its records that were new to this node.
func (s *State) spread(p *piece, fresh []Record) {
	offer := s.offerOf(fresh)
	if p != nil && p.Count == 1 {
		if m := encode(msgBundle, p); len(m) <= maxBroadcastBytes {
			s.outbox(fmt.Sprint("bundle ", p.Sum), m, offer)
			return
		}
	}
	s.outbox("offer", offer, offer)
}

// offerOf returns the announcement of some records. It names only the newest, because a node that has it has the others.
func (s *State) offerOf(list []Record) []byte {
	order := func(a, b Record) int {
		urgency := cmp.Compare(b2i(s.urgent(b)), b2i(s.urgent(a))) // an urgent record also travels alone
		return cmp.Or(urgency, cmp.Compare(a.Time, b.Time))
	}
	newest := slices.MaxFunc(list, order)
	return encode(msgOffer, &heads{Keys: []recordHead{newest.head()}})
}

// urgentOf returns the records that do not wait for their bundle.
func (s *State) urgentOf(list []Record) (out []Record) {
	for _, rec := range list {
		if s.urgent(rec) {
			out = append(out, rec)
		}
	}
	return out
}

// onBundle merges a broadcast bundle. If this node lacks its base, it requests everything that the sender has.
func (s *State) onBundle(from string, p *piece) ([][]byte, error) {
	s.markState()
	if s.ancestry.includes(p.Result) {
		return nil, nil
	}
	b, err := decodeBundle(p.Data, p.Sum)
	if err != nil {
		return nil, err
	}

	if !s.ancestry.includes(b.Base) {
		var offered []recordHead
		for i := range b.Records {
			offered = append(offered, b.Records[i].head())
		}
		return s.onOffer(from, offered), nil
	}
	_, err = s.mergeBundle(b, p)
	return nil, err
}

// mergeBundle merges and forwards a bundle whose base this node includes, and reports whether it had new records. A
// rejected record does not block the others, or one member could stop all replication.
func (s *State) mergeBundle(b *bundle, p *piece) (changed bool, err error) {
	fresh, err := s.admitAll(&records{List: b.Records})
	if err == nil {
		s.ancestry.add(b.Result, ancestor{})
	} else {
		p = nil
	}

	if len(fresh) > 0 {
		s.spread(p, fresh)
	}
	return len(fresh) > 0, err
}
