package firewall

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// The kernel bypasses a queue without a reader, but not one whose reader is frozen. The rules therefore have a
// watchdog, which costs nothing while there is no DNS traffic. An answer that finds pendingSet empty fills it and
// starts a timer in timerSet. Answers are queued only while the timer runs. The reader empties pendingSet after it
// has made progress, so that the next answer restarts the timer.
const (
	queueChainName = "answers_queue"
	pendingSet     = "answers_pending"
	timerSet       = "answers_timer"

	// watchdogTime is how long answers are still queued for a reader that does not respond.
	watchdogTime = 2 * time.Second
	// followUpDelay is the time from an answer to the reset of the watchdog. Answers that bypassed the queue are
	// learned then too, before TCP retransmits a SYN.
	followUpDelay = 400 * time.Millisecond
)

func watchdogSets() []*Set {
	const size = 64 // there are two keys, but expired elements count until they are collected
	k := Key{InetProto, InetService}
	return []*Set{
		{Name: pendingSet, Key: k, Dynamic: true, Size: size, Timeout: nameForever, Comment: "the daemon has not confirmed the last DNS answers"},
		{Name: timerSet, Key: k, Dynamic: true, Size: size, Timeout: watchdogTime, Comment: "DNS answers wait for the daemon"},
	}
}

// queueChain queues an answer. One that is not queued continues through the other rules.
func queueChain(spec Spec) *Chain {
	c := &Chain{Name: queueChainName}
	if !spec.AnswersWatchdog || spec.AnswersClosed {
		c.Add("", atMost(answersPerSecond), queue(spec))
		return c
	}
	k := portKey(port(true, "th"))
	c.Add("", k.notIn(pendingSet), k.refresh(timerSet, 0), k.addTo(pendingSet, 0), queue(spec))
	c.Add("", k.in(timerSet), atMost(answersPerSecond), queue(spec))
	return c
}

// resetWatchdog confirms that the reader is responsive.
func (ns *Namespace) resetWatchdog() error {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil {
		return err
	}
	t := ns.have.table(ns.ownTable())
	if t == nil || t.Set(pendingSet) == nil {
		return nil
	}
	return ns.commit([]Change{{Op: FlushSet, Table: t, Name: pendingSet, Set: t.Set(pendingSet)}})
}

// startFollowUp starts the goroutine that resets the watchdog and learns bypassed answers after a call of progress.
func (a *Answers) startFollowUp(ctx context.Context, learn func(flow.Answer) error) (progress, stop func()) {
	if a.cfg.Of == nil || a.cfg.Hear {
		return func() {}, func() {}
	}
	due := make(chan struct{}, 1)
	progress = func() {
		select {
		case due <- struct{}{}:
		default:
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for { // the first round ends a bypass that began without a reader
			if a.cfg.Of.resetWatchdog() != nil {
				progress()
			}
			a.learnBypassed(learn)
			select {
			case <-ctx.Done():
				return
			case <-due:
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(followUpDelay):
			}
		}
	})
	return progress, func() { cancel(); running.Wait() }
}

// learnBypassed learns the answers that a guard logged and the queue has not delivered.
func (a *Answers) learnBypassed(learn func(flow.Answer) error) {
	if a.guards == nil || a.cfg.Closed {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	g := a.guards
	g.drain()
	var messages [][]byte
	for i := range g.dgrams {
		// The datagram stays in the list, since it may still be waiting in the queue.
		if d := &g.dgrams[i]; !d.checked {
			if d.checked, d.learned = true, a.cfg.Of.queried(d.from); d.learned {
				messages = append(messages, d.payload)
			}
		}
	}
	for _, list := range g.waiting {
		messages = append(messages, list...)
	}
	clear(g.waiting)
	if a.learn(messages, learn) != nil {
		a.failed.Add(1)
	}
}

// queried reports whether the reply sets have a DNS query to a resolver's address from a local port.
func (ns *Namespace) queried(q netip.AddrPort) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.closed {
		return false
	}
	var p packing
	p.addr(q.Addr())
	p.port(53)
	p.port(q.Port())
	p.done()
	t, clients := ns.ownTable(), "clients"+ruleFamily{v6: q.Addr().Is6()}.digit()
	request, local := p.keys(false)[0], portOf(right{q.Addr(), identity.UDP, q.Port()}.element())
	return contains(ns.in, t, clients, request) || contains(ns.in, t, spillPrefix+clients, request) || contains(ns.in, t, nftnames.PortsPrefix+clients, local)
}

// contains reports whether a set is known to have an element.
func contains(s *nft.Socket, t *Table, set string, e Element) bool {
	found, err := s.Get(unix.NFT_MSG_GETSETELEM, t.Family, "element of set "+set, func(a *nft.Attrs) {
		a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name)
		a.Name(unix.NFTA_SET_ELEM_LIST_SET, set)
		a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() { nft.EncodeElement(new(Set), a, e, 0) })
	}, func(Family, []byte) {})
	return found && err == nil
}
