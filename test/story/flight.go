package story

import (
	"slices"
	"sync"
	"time"
)

// The streams take turns, so that a large story costs no more than a small one; most gaps affect many streams. The
// pause between two ticks grows with the age of the change, because a busy machine stretches its gaps too.
const (
	minPause       = 4 * time.Millisecond
	pausesPerAge   = 40
	streamsPerTick = 5
	lapsPerCostly  = 3
)

// A flight is the traffic that keeps flowing while something changes. Its zero value has none. Between two changes,
// its TCP connections stay open and silent.
type flight struct {
	stop   chan struct{} // nil between changes
	sender sync.WaitGroup

	mu      sync.Mutex // guards the streams while the sender runs
	streams []*stream
}

// open makes these the streams of the flight. It keeps the connections that it has already.
func (f *flight) open(w *world, wanted []*stream) {
	var kept []*stream
	former := map[string]*stream{}
	for _, s := range f.streams {
		former[s.String()] = s
	}

	for _, s := range wanted {
		if open := former[s.String()]; open != nil {
			s = open
			s.exchanges, s.answered = 0, 0
		} else {
			s.carrier = s.kind.newCarrier()
			s.fault = s.carrier.open(w, s.path)
			f.streams = append(f.streams, s)
		}
		kept = append(kept, s)
	}
	f.closeIf(func(s *stream) bool { return !slices.Contains(kept, s) })
}

// start sends traffic until finish or close is called.
func (f *flight) start() {
	f.stop = make(chan struct{})
	f.sender.Go(f.send)
}

func (f *flight) isRunning() bool { return f.stop != nil }

func (f *flight) busy() []*stream {
	return filter(f.streams, func(s *stream) bool { return !s.kind.quiet })
}

func (f *flight) send() {
	began := time.Now()
	for busy, next := f.busy(), 0; ; {
		f.mu.Lock()
		for range min(streamsPerTick, len(busy)) {
			if s := busy[next%len(busy)]; !s.kind.costly || next/len(busy)%lapsPerCostly == 0 {
				s.advance()
			}
			next++
		}
		f.mu.Unlock()

		select {
		case <-time.After(minPause + time.Since(began)/pausesPerAge):
		case <-f.stop:
			return
		}
	}
}

// sweep makes an exchange on each busy stream, so that all of them meet a state that the story holds still.
func (f *flight) sweep() {
	if !f.isRunning() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.busy() {
		s.advance()
	}
}

// end gives up some streams, before the story itself breaks them. Their sockets stay open until the change is over.
func (f *flight) end(matches func(*stream) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range filter(f.streams, matches) {
		s.ended = true
	}
}

func (f *flight) pause() {
	if f.isRunning() {
		close(f.stop)
		f.sender.Wait()
		f.stop = nil
	}
}

// without saves the traffic during something that changes nothing.
func (f *flight) without(happen func()) {
	if f.isRunning() {
		f.pause()
		defer f.start()
	}
	happen()
}

// finish ends the traffic of a change. It returns the streams whose verdicts are still the same, with their results,
// and the open connections that are now denied.
func (f *flight) finish(after matrix) (steady, revoked []*stream) {
	f.pause()
	steady = filter(f.streams, func(s *stream) bool { return !s.ended && s.verdict(after) == answerOf(s.passes) })
	awaitResults(steady)
	for range 2 { // each end of a connection sends once more
		for _, s := range steady {
			s.advance()
		}
		awaitResults(steady)
	}

	revoked = filter(f.streams, func(s *stream) bool { return !s.ended && s.kind.held && s.path.call.isTCP() && s.verdict(after) == no })
	awaitEnds(revoked)

	f.closeIf(func(s *stream) bool {
		return !s.kind.held || !s.path.call.isTCP() || s.fault != nil || !slices.Contains(steady, s)
	})
	return steady, revoked
}

func (f *flight) closeIf(matches func(*stream) bool) {
	for _, s := range filter(f.streams, matches) {
		s.carrier.close()
	}
	f.streams = slices.DeleteFunc(f.streams, matches)
}

// close closes all streams. The flight can be opened again.
func (f *flight) close() {
	f.pause()
	f.closeIf(func(*stream) bool { return true })
}
