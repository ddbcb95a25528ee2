package nft

import (
	"maps"
	"sync"
	"weak"
)

// Interner shares immutable values between rulesets, and keeps each for as long as it is referenced.
type Interner[K comparable, V any] struct {
	Mu      sync.Mutex
	Of      map[K]weak.Pointer[V]
	sweepAt int // the size of Of at which the entries of collected values are removed
}

// find returns the value for a key, or nil if there is none or it has been collected.
func (s *Interner[K, V]) find(k K) *V {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Of[k].Value()
}

// Get returns the value for a key. If there is none, it calls build with the lock held and keeps the result.
func (s *Interner[K, V]) Get(k K, build func() *V) *V {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if v := s.Of[k].Value(); v != nil {
		return v
	}
	v := build()
	if s.Of == nil {
		s.Of = map[K]weak.Pointer[V]{}
	}
	if len(s.Of) >= s.sweepAt {
		maps.DeleteFunc(s.Of, func(_ K, p weak.Pointer[V]) bool { return p.Value() == nil })
		s.sweepAt = 64 + 2*len(s.Of)
	}
	s.Of[k] = weak.Make(v)
	return v
}
