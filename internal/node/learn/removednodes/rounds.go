package removednodes

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// roundEvery is the interval at which the membership and the protection are checked for changes.
	roundEvery = 2 * time.Second
	// sendEvery is the longest time between two summaries.
	sendEvery = 30 * time.Second
	// maxPause is the longest time between two comparisons, and between two attempts to reach a node.
	maxPause = 5 * time.Minute
	// stepWait is how long a round waits for an exchange, which then continues in the background.
	stepWait = 500 * time.Millisecond
	// lastSend limits the delay of a stop.
	lastSend = 2 * time.Second
)

// rounds is the state of the periodic work.
type rounds struct {
	members map[string]bool

	summary  summary
	revision uint64      // of the history in summary
	replicas []string    // to which summary was sent
	failed   atomic.Bool // a replica may lack summary; an exchange can set it after its round

	pulls     backoff
	greetings map[string]backoff // of the members that have not answered

	exchanges sync.WaitGroup // each ends by its deadline
}

// exchange calls do, and waits for it for a limited time. A node that has just lost its network hangs until
// [fanout.Deadline], and by then this node may have ended without having sent its summary to the others.
func (r *rounds) exchange(wait time.Duration, do func()) {
	done := make(chan struct{})
	r.exchanges.Go(func() {
		defer close(done)
		do()
	})
	select {
	case <-done:
	case <-time.After(wait):
	}
}

// backoff doubles a pause. The zero value is due.
type backoff struct {
	next  time.Time
	pause time.Duration
}

func (b *backoff) due(now time.Time, firstPause time.Duration) bool {
	if now.Before(b.next) && b.next.Sub(now) <= maxPause {
		return false
	}
	b.pause = min(max(2*b.pause, firstPause), maxPause)
	b.next = now.Add(b.pause)
	return true
}

// Run exchanges summaries until ctx ends, and then sends the last one. Gossip must outlast it.
func (l *Tracker) Run(ctx context.Context) error {
	if !l.isEnabled() {
		return nil
	}
	for l.history.Progress().Born.IsZero() {
		if !routine.Sleep(ctx, roundEvery/20) {
			return nil
		}
	}
	l.round(ctx, stepWait)
	_ = routine.Every(ctx, roundEvery, func() { l.round(ctx, stepWait) })
	l.stop(ctx)
	return nil
}

func (l *Tracker) isEnabled() bool {
	return l.env.Config.Cluster != nil && l.env.Config.History.Days != 0
}

func (l *Tracker) stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastSend)
	members := l.members()
	if len(l.rounds.replicas) == 0 || l.rounds.failed.Load() { // it may have joined after the last round
		l.rounds.greetings = nil
		l.greet(ctx, members, stepWait)
	}
	l.sendSummary(ctx, members, true, lastSend)
	cancel()
	l.rounds.exchanges.Wait()
	l.save()
}

// round waits for each of its exchanges for a limited time.
func (l *Tracker) round(ctx context.Context, wait time.Duration) {
	r, members := &l.rounds, l.members()
	if !maps.Equal(members, r.members) {
		r.members, r.pulls = members, backoff{}
	}
	l.greet(ctx, members, wait)
	l.witness(members)
	r.exchange(wait, func() { l.pullEnded(ctx, members) })
	l.sendSummary(ctx, members, false, wait)
	if r.pulls.due(l.now(), roundEvery) {
		r.exchange(wait, func() {
			l.pullAny(ctx)
			_ = l.add(nil) // for the expiry
			l.save()
		})
	}
}

// greet introduces this node to the members whose lives are unknown. Earlier releases do not answer. A member that
// is not ready yet greets this node later.
func (l *Tracker) greet(ctx context.Context, members map[string]bool, wait time.Duration) {
	var due []string
	waiting := map[string]backoff{}
	l.mu.Lock()
	for node, alive := range members {
		if _, answers := l.present[node]; alive && !answers && node != l.env.Config.Node {
			b := l.rounds.greetings[node]
			if b.due(l.now(), fanout.Deadline) {
				due = append(due, node)
			}
			waiting[node] = b
		}
	}
	l.mu.Unlock()

	l.rounds.greetings = waiting
	m := message{Born: l.history.Progress().Born}
	l.rounds.exchange(wait, func() {
		fanout.Each(ctx, due, func(ctx context.Context, node string) { _ = l.send(ctx, node, m) }) // it stays in waiting
	})
}

// sendSummary brings the replicas up to date.
func (l *Tracker) sendSummary(ctx context.Context, members map[string]bool, last bool, wait time.Duration) {
	r, now, progress := &l.rounds, l.now(), l.history.Progress()
	l.mu.Lock()
	answering := maps.Clone(members)
	maps.DeleteFunc(answering, func(node string, _ bool) bool { _, answers := l.present[node]; return !answers })
	l.mu.Unlock()

	replicas := replicasOf(l.env.Config.Node, answering)
	current := progress.Revision == r.revision && now.Sub(r.summary.Until).Abs() < sendEvery && !r.failed.Load()
	if len(replicas) == 0 || current && !last && slices.Equal(replicas, r.replicas) {
		return
	}
	next, err := r.summary.extended(ctx, l.history, l.cutoff(), now)
	if err != nil {
		l.env.Log.Debug("history not summarized", "err", err)
		return
	}

	r.summary, r.revision, r.replicas = next, progress.Revision, replicas
	r.failed.Store(false)
	r.exchange(wait, func() {
		fanout.Each(ctx, replicas, func(ctx context.Context, node string) {
			if l.send(ctx, node, message{progress.Born, next, last}) != nil {
				r.failed.Store(true)
			}
		})
	})
}
