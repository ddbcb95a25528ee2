package dnsgate

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
)

// A change of policy can start or stop the queueing of responses. The logs stay bound meanwhile, because a workload that
// caches a missed response would be denied until its next lookup. The functions here must not overlap with Run.

// StartQueue binds the queue of a reader that has only read logs.
func StartQueue(a *Answers) error {
	a.cfg.LogOnly = false
	err := errors.Join(a.openQueue(), a.guards.copyWholePackets())
	if a.embedded != nil {
		err = errors.Join(err, a.embedded.log.copyWholePackets())
	}
	return err
}

// StopQueue learns the responses that still wait, and unbinds the queue. The rules must have stopped using it.
func StopQueue(a *Answers, learn func(flow.Answer) error) error {
	for range AnswersWaiting {
		b, err := a.sock.Poll(a.buf)
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			break
		}
		a.batch(b, learn)
	}
	CatchUp(a, learn)

	err := a.closeQueue()
	a.sock, a.buf, a.unneeded, a.cfg.LogOnly = nil, nil, unneeded{}, true
	if a.guards == nil && a.inside == nil {
		err = errors.Join(err, a.openGuards())
	}
	return err
}

// CatchUp learns the responses that have been logged so far. It needs Config.Queried.
func CatchUp(a *Answers, learn func(flow.Answer) error) {
	if a.inside != nil {
		a.inside.drain()
		a.learnLogged(a.inside.all(), learn)
	}
	for _, log := range a.unneeded.logs() {
		log.drain()
	}
	a.learnUnneeded(learn)
	a.learnBypassed(learn)
}

// copyWholePackets lifts the limit of logOnlySnapLen. g may be nil.
func (g *guardAnswers) copyWholePackets() (err error) {
	if g == nil {
		return nil
	}
	g.buf = make([]byte, ruleset.AnswerSnapLen+guardHeaders)
	for _, group := range g.groups {
		err = errors.Join(err, g.sock.Send(nflog.Resize(group, ruleset.AnswerSnapLen)))
	}
	return err
}
