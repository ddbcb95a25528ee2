package webhook

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// surveyWait limits how long previews wait for other nodes, from the start of a survey. After that, they use the
	// previous survey and the edges that gossip has replicated.
	surveyWait = time.Second
	// surveyReuse is how long the result of a survey is used, so that applying many objects queries each node once.
	surveyReuse = 2 * time.Second
)

// surveys lets previews that run at about the same time share one survey.
type surveys struct {
	collect  func(ctx context.Context, fresh map[string]bool) *impact.Evidence
	requests chan *survey // size 1: at most one survey waits
	previous atomic.Pointer[impact.Evidence]

	mu        sync.Mutex
	requested int                // the number of surveys so far
	oldest    *survey            // of those that are waiting, running or recent; nil if there are none
	waiting   *survey            // requested, but not started
	askedBy   map[string]*survey // for each node, the one of them that asks it
}

type survey struct {
	number   int
	fresh    map[string]bool // the nodes that it asks even if their reports could be reused
	late     time.Time       // when previews stop waiting
	done     chan struct{}
	evidence *impact.Evidence // set before done is closed
}

// recent returns the result of a recent survey that has asked some nodes, and true. If that takes too long, it returns the
// previous result, which may be nil.
func (s *surveys) recent(ctx context.Context, nodes map[string]bool) (*impact.Evidence, bool) {
	current := s.including(nodes)
	ctx, cancel := context.WithDeadline(ctx, current.late)
	defer cancel()
	routine.Wait(ctx, current.done)
	select { // a finished survey counts even if its deadline has passed
	case <-current.done:
		return current.evidence, true
	default:
		return s.previous.Load(), false
	}
}

// including returns the oldest survey that has recent reports of some nodes, so that a node that hangs in a later one does not
// delay the preview. It requests a survey if there is none.
func (s *surveys) including(nodes map[string]bool) *survey {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.oldest == nil {
		s.oldest = s.requestLocked()
		s.askedBy = map[string]*survey{}
	}

	needed := s.oldest
	for node := range nodes {
		if s.askedBy[node] == nil {
			s.askedBy[node] = s.requestLocked()
			s.waiting.fresh[node] = true
		}
		if s.askedBy[node].number > needed.number {
			needed = s.askedBy[node]
		}
	}
	return needed
}

// requestLocked returns the survey that starts next.
func (s *surveys) requestLocked() *survey {
	if s.waiting == nil {
		s.requested++
		s.waiting = &survey{number: s.requested, fresh: map[string]bool{}, late: time.Now().Add(surveyWait), done: make(chan struct{})}
		s.requests <- s.waiting
	}
	return s.waiting
}

// run executes the requested surveys until ctx ends.
func (s *surveys) run(ctx context.Context) {
	var outdated <-chan time.Time // nil while no result is in use
	for {
		select {
		case requested := <-s.requests:
			s.mu.Lock()
			s.waiting = nil
			s.mu.Unlock()

			requested.evidence = s.collect(ctx, requested.fresh)
			s.previous.Store(requested.evidence)
			close(requested.done)
			if outdated == nil {
				outdated = time.After(surveyReuse)
			}
		case <-outdated:
			outdated = nil
			s.expire()
		case <-ctx.Done():
			return
		}
	}
}

// expire makes the next preview ask its nodes again.
func (s *surveys) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.oldest = nil
}
