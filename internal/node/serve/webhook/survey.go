package webhook

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// A preview waits for an affected node until affectedWait after it was asked, and for the other nodes until othersWait.
	// Those add only warnings, such as for the declared dependencies of their pods.
	affectedWait = time.Second
	othersWait   = 300 * time.Millisecond
	// combineWait limits the wait for the combined reports. After that, a preview uses the previous ones.
	combineWait = 1200 * time.Millisecond

	// pollReuse is how long a node is not polled again, so that applying many objects polls it once.
	pollReuse = 10 * time.Second
	// sweepReuse is the age up to which the report of an unaffected node is used, if the node has published no change.
	sweepReuse = time.Hour
	// surveyReuse is how long combined reports are used. They include this node's own.
	surveyReuse = 2 * time.Second
)

// reports is the part of the query service that gathers evidence.
type reports interface {
	Poll(ctx context.Context, nodes []string, done func(node string))
	Sweep(ctx context.Context, polled map[string]bool)
	Known(ctx context.Context) *impact.Evidence
}

// surveys gathers the evidence for previews. Asking nodes is separate from combining their reports, so that a preview can
// proceed without a node that it does not need.
type surveys struct {
	reports  reports
	wake     chan struct{}
	previous atomic.Pointer[impact.Evidence]

	mu       sync.Mutex
	polls    map[string]*step // the recent and running ones, by node
	sweep    *step
	survey   *step // the latest combination of the reports
	finished int   // the number of polls and sweeps that have ended
	queue    []func(context.Context)
}

// step is work that previews share.
type step struct {
	began time.Time
	done  chan struct{}

	// These are guarded by the mutex.
	ended  time.Time
	number int // of a poll or sweep, its position among the finished ones; of a survey, how many of those it includes
}

func newStep() *step { return &step{began: time.Now(), done: make(chan struct{})} }

func (t *step) olderThan(age time.Duration) bool {
	return t == nil || !t.ended.IsZero() && time.Since(t.ended) > age
}

// await reports whether the step has ended by a deadline.
func (t *step) await(ctx context.Context, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	routine.Wait(ctx, t.done)
	select { // a finished step counts even if the deadline has passed
	case <-t.done:
		return true
	default:
		return false
	}
}

func newSurveys(r reports) *surveys {
	return &surveys{reports: r, wake: make(chan struct{}, 1), polls: map[string]*step{}}
}

// recent returns evidence, which may be nil, and whether it has recent reports of the affected nodes. It also polls the
// nearby nodes, which include those, because the next objects of the same apply probably affect them.
func (s *surveys) recent(ctx context.Context, affected, nearby map[string]bool) (_ *impact.Evidence, current bool) {
	begin := time.Now()
	needed, others := s.ask(affected, nearby)
	current = true
	for _, t := range needed {
		current = t.await(ctx, t.began.Add(affectedWait)) && current
	}
	for _, t := range others {
		t.await(ctx, t.began.Add(othersWait))
	}

	for {
		survey, includes := s.combine(slices.Concat(needed, others))
		if ended := survey.await(ctx, ordered.Earlier(begin, survey.began).Add(combineWait)); !ended || includes {
			return s.previous.Load(), current && ended
		}
	}
}

// ask starts the polls and the sweep that are due. It returns the polls of the affected nodes, and the other steps.
func (s *surveys) ask(affected, nearby map[string]bool) (needed, others []*step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.polls, func(_ string, t *step) bool { return t.olderThan(pollReuse) })
	var due []string
	started := map[string]*step{}
	poll := func(node string) *step {
		if s.polls[node] == nil {
			s.polls[node] = newStep()
			started[node] = s.polls[node]
			due = append(due, node)
		}
		return s.polls[node]
	}
	for node := range affected { // first, because nodes are asked in batches
		needed = append(needed, poll(node))
	}
	for node := range nearby {
		others = append(others, poll(node))
	}
	if len(due) > 0 {
		s.startLocked(func(ctx context.Context) { s.reports.Poll(ctx, due, func(node string) { s.finish(started[node]) }) })
	}

	if s.sweep.olderThan(surveyReuse) {
		sweep, polled := newStep(), map[string]bool{}
		for node, t := range s.polls {
			polled[node] = t.ended.IsZero()
		}
		s.sweep = sweep
		s.startLocked(func(ctx context.Context) {
			s.reports.Sweep(api.WithReportsSince(ctx, time.Now().Add(-sweepReuse)), polled)
			s.finish(sweep)
		})
	}
	return needed, append(others, s.sweep)
}

func (s *surveys) finish(t *step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.finished++
	t.ended, t.number = time.Now(), s.finished
	close(t.done)
}

// combine returns a running or recent survey, and whether it includes those of the steps that have ended. Only one survey runs
// at a time.
func (s *surveys) combine(steps []*step) (_ *step, includes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.survey.olderThan(surveyReuse) {
		includes = !slices.ContainsFunc(steps, func(t *step) bool { return t.number > s.survey.number })
		if includes || s.survey.ended.IsZero() {
			return s.survey, includes
		}
	}

	survey := newStep()
	survey.number = s.finished
	s.survey = survey
	s.startLocked(func(ctx context.Context) {
		s.previous.Store(s.reports.Known(ctx))
		s.mu.Lock()
		defer s.mu.Unlock()
		survey.ended = time.Now()
		close(survey.done)
	})
	return survey, true
}

// startLocked passes work to run. There is at most one sweep, one survey, and one poll of each node.
func (s *surveys) startLocked(work func(context.Context)) {
	s.queue = append(s.queue, work)
	routine.Wake(s.wake)
}

// run executes the work of previews until ctx ends.
func (s *surveys) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for routine.Wait(ctx, s.wake) {
		s.mu.Lock()
		for _, work := range s.queue {
			running.Go(func() { work(ctx) })
		}
		s.queue = nil
		s.mu.Unlock()
	}
}
