package dnsmatch

import (
	"maps"
	"math"
)

// Pool is one automaton for many lists. Each list has a state of its own before a name, and its reader must replace
// [Name] by that state whenever it occurs. Without that, every name is denied.
//
// Lists share a state only if it accepts the same bytes in both, and the transitions of a state never change. Adding or
// removing a list therefore changes no verdict of another. Lists with the same "*." patterns share most of their states.
//
// A Pool is not safe for concurrent use.
type Pool struct {
	common *builder // has the states around names; it is never changed
	byKey  map[stateKey]State
	states map[State]*pooled
	last   State
}

// pooled is a state within names.
type pooled struct {
	edges     []pooledEdge
	otherwise State
}

type pooledEdge struct {
	by byte
	to State
}

// NewPool returns a Pool without lists.
func NewPool() *Pool {
	common := aroundNames()
	return &Pool{common: common, byKey: map[stateKey]State{}, states: map[State]*pooled{}, last: common.last}
}

// Add returns the first state of a list, and the transitions of the states that the pool lacked.
func (p *Pool) Add(l List) (start State, added *Automaton) {
	b := *p.common
	b.Automaton = newAutomaton()
	n := newNameBuilder(&b, l, p.number)
	start = n.stateOf(position{first: true, rests: l.whole})
	_ = n.addPending(math.MaxInt) // NewList has checked the size

	for from, to := range b.Otherwise {
		p.states[from].otherwise = to
	}
	for e, to := range b.Edges {
		from := p.states[e.From]
		from.edges = append(from.edges, pooledEdge{e.Byte, to})
	}
	return start, b.Automaton
}

// number returns the state for a key. The number of a removed state is used again as late as possible.
func (p *Pool) number(key stateKey) (s State, isNew bool) {
	if s, ok := p.byKey[key]; ok {
		return s, false
	}
	for {
		if p.last++; p.last&AfterQuestion != 0 {
			p.last = p.common.last + 1
		}
		if p.states[p.last] == nil {
			break
		}
	}
	p.byKey[key], p.states[p.last] = p.last, &pooled{}
	return p.last, true
}

// Keep removes the states that none of some first states leads to, and returns their transitions.
func (p *Pool) Keep(starts []State) (removed *Automaton) {
	used := make(map[State]bool, len(p.states))
	var visit func(State)
	visit = func(s State) {
		if used[s] || p.states[s] == nil {
			return
		}
		used[s] = true
		visit(p.states[s].otherwise &^ Retry)
		for _, e := range p.states[s].edges {
			visit(e.to)
		}
	}
	for _, s := range starts {
		visit(s)
	}

	removed = newAutomaton()
	for key, s := range p.byKey {
		if !used[s] {
			p.copyState(removed, s)
			delete(p.byKey, key)
			delete(p.states, s)
		}
	}
	return removed
}

// All returns the transitions of all states.
func (p *Pool) All() *Automaton {
	all := &Automaton{Edges: maps.Clone(p.common.Edges), Otherwise: maps.Clone(p.common.Otherwise)}
	for s := range p.states {
		p.copyState(all, s)
	}
	return all
}

func (p *Pool) copyState(to *Automaton, s State) {
	to.Otherwise[s] = p.states[s].otherwise
	for _, e := range p.states[s].edges {
		to.Edges[Edge{s, e.by}] = e.to
	}
}
