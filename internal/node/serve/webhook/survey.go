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
	// surveyReuse is how long the result of a survey is used, so that applying many objects reviews the calls once.
	surveyReuse = 2 * time.Second
)

// surveys lets previews that run at about the same time share one survey.
type surveys struct {
	collect  func(context.Context) *impact.Evidence
	requests chan *survey // size 1
	previous atomic.Pointer[impact.Evidence]

	mu      sync.Mutex
	current *survey // nil while none is running or recent
}

type survey struct {
	late     time.Time // when previews stop waiting
	done     chan struct{}
	evidence *impact.Evidence // set before done is closed
}

// recent returns the result of a recent survey and true. If that takes too long, it returns the previous result, which
// may be nil.
func (s *surveys) recent(ctx context.Context) (*impact.Evidence, bool) {
	s.mu.Lock()
	if s.current == nil {
		s.current = &survey{late: time.Now().Add(surveyWait), done: make(chan struct{})}
		s.requests <- s.current
	}
	current := s.current
	s.mu.Unlock()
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

// run executes the requested surveys until ctx ends.
func (s *surveys) run(ctx context.Context) {
	for {
		select {
		case current := <-s.requests:
			current.evidence = s.collect(ctx)
			s.previous.Store(current.evidence)
			close(current.done)
		case <-ctx.Done():
			return
		}
		routine.Sleep(ctx, surveyReuse)
		s.mu.Lock()
		s.current = nil
		s.mu.Unlock()
	}
}
