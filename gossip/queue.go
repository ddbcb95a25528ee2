package gossip

import (
	"strings"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// Queue holds this node's broadcasts. Each is first sent in full, and then as a brief announcement, which makes nodes
// that lack it fetch it. A change is thus announced often enough to reach every node, but costs its full size only a
// few times (lazy push, as in Plumtree: Leitão et al., "Epidemic Broadcast Trees", 2007).
//
// Edges get only the space that other broadcasts leave in a packet.
type Queue struct{ main, edges lane }

// lane holds the broadcasts of one priority.
type lane struct {
	full, brief memberlist.TransmitLimitedQueue
	waiting     atomic.Int64 // the length of brief
}

// maxQueue limits each list. The most transmitted messages are dropped first, and anti-entropy repairs the loss.
const maxQueue = 4096

// NewQueue returns an empty queue. nodes returns the current size of the cluster.
func NewQueue(nodes func() int) *Queue {
	q := new(Queue)
	q.main.init(nodes)
	q.edges.init(nodes)
	return q
}

func (q *lane) init(nodes func() int) {
	// memberlist sends each message RetransmitMult times the number of decimal digits in the cluster size. The queues report
	// a false size, so that this number of digits is one or two however large the cluster is.
	const (
		sizeForOnce  = 9
		sizeForTwice = 99
		busyQueue    = 96 // the number of queued announcements at which the cluster counts as busy
	)
	q.full = memberlist.TransmitLimitedQueue{RetransmitMult: Full, NumNodes: func() int { return sizeForOnce }}
	q.brief = memberlist.TransmitLimitedQueue{RetransmitMult: Brief, NumNodes: func() int {
		// Limit the announcements in a large or busy cluster. The few nodes that miss them catch up by anti-entropy.
		if q.waiting.Load() >= busyQueue {
			return sizeForOnce
		}
		return min(nodes(), sizeForTwice)
	}}
}

// Add queues a message, replacing a queued one with the same name. brief is empty if full is already short.
func (q *Queue) Add(name string, full, brief []byte) {
	l := &q.main
	if strings.HasPrefix(name, stateName(&Head{Kind: Edges})) {
		l = &q.edges
	}
	b := &broadcast{name: name, message: full}
	if len(brief) > 0 {
		b.finished = func() { l.add(&l.brief, &broadcast{name: name, message: brief}) }
	}
	l.add(&l.full, b)
}

func (q *lane) add(list *memberlist.TransmitLimitedQueue, b *broadcast) {
	list.QueueBroadcast(b)
	n := list.NumQueued()
	if n > maxQueue {
		list.Prune(maxQueue)
	}
	if list == &q.brief {
		q.waiting.Store(int64(n))
	}
}

// Take returns messages for one packet of at most limit bytes, to which each message adds overhead.
func (q *Queue) Take(overhead, limit int) [][]byte {
	var out [][]byte
	for _, l := range []*lane{&q.main, &q.edges} {
		for _, list := range []*memberlist.TransmitLimitedQueue{&l.full, &l.brief} {
			for _, m := range list.GetBroadcasts(overhead, limit) {
				out = append(out, m)
				limit -= overhead + len(m)
			}
		}
		l.waiting.Store(int64(l.brief.NumQueued()))
	}
	return out
}

type broadcast struct {
	name     string
	message  []byte
	finished func()
}

func (b *broadcast) Name() string                          { return b.name }
func (b *broadcast) Message() []byte                       { return b.message }
func (b *broadcast) Invalidates(memberlist.Broadcast) bool { return false } // messages are replaced by name

// Finished is called by memberlist when the message was sent often enough or was replaced.
func (b *broadcast) Finished() {
	if b.finished != nil {
		b.finished()
	}
}
