package ruleset

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// The kernel bypasses a queue without a reader, but not one whose reader is frozen. The rules therefore have a
// watchdog, which costs nothing while there is no DNS traffic. An answer that finds PendingSet empty fills it and
// starts a timer in timerSet. Answers are queued only while the timer runs. The reader empties PendingSet after it
// has made progress, so that the next answer restarts the timer.
const (
	queueChainName = "answers_queue"
	PendingSet     = "answers_unconfirmed"
	timerSet       = "answers_waiting"

	// watchdogTime is how long answers are still queued for a reader that does not respond.
	watchdogTime = 2 * time.Second
)

func watchdogSets() []*nft.Set {
	const size = 64 // there are two keys, but expired elements count until they are collected
	k := nft.Key{nft.InetProto}
	return []*nft.Set{
		{Name: PendingSet, Key: k, Dynamic: true, Size: size, Timeout: NameForever, Comment: "the daemon has not confirmed the last DNS answers"},
		{Name: timerSet, Key: k, Dynamic: true, Size: size, Timeout: watchdogTime, Comment: "DNS answers wait for the daemon"},
	}
}

// queueChain queues an answer. One that is not queued continues through the other rules.
func queueChain(spec Spec) *nft.Chain {
	c := &nft.Chain{Name: queueChainName}
	if !spec.AnswersWatchdog || spec.AnswersClosed {
		c.Add("", AtMost(AnswersPerSecond), Queue(spec))
		return c
	}
	k := Family{}.known().Key(ProtocolField()) // later fragments have no ports
	c.Add("", k.NotIn(PendingSet), k.Refresh(timerSet, 0), k.addTo(PendingSet, 0), Queue(spec))
	c.Add("", k.In(timerSet), AtMost(AnswersPerSecond), Queue(spec))
	return c
}
