package removednodes

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/buckets"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

const (
	// replicas is the number of nodes that have the summary of a running node.
	replicas = 3
	// responseSize is the sum of Life.size from which a response gets no further bucket.
	responseSize = 10_000
)

var errNoHistory = errors.New("it records no history yet")

// message introduces a node. Its replicas also get the summary, and the response has none.
type message struct {
	Born    time.Time `json:"born"`
	Summary summary   `json:"summary,omitzero"`
	Last    bool      `json:"last,omitempty"` // the sender is stopping, and may have the only copy of some lives
}

// request asks for the lives of one name, or else for those in the buckets that differ.
type request struct {
	Node string   `json:"node,omitempty"`
	Sums []uint64 `json:"sums,omitempty"`
	From int      `json:"from,omitempty"` // the first bucket
}

type response struct {
	Lives []Life `json:"lives,omitempty"`
	Next  int    `json:"next,omitempty"` // From of the next request; 0 at the end
}

func (l *Tracker) registerCalls() {
	l.tell = fanout.RegisterPlain(l.env.Hub, "life", rpc.JSON, l.onMessage)
	l.fetch = fanout.RegisterPlain(l.env.Hub, "lives", rpc.JSON, l.onRequest)
}

// replicasOf selects by rendezvous hashing, so that a change of membership replaces few replicas.
func replicasOf(node string, members map[string]bool) []string {
	scores := map[string]uint64{}
	for other, alive := range members {
		if alive && other != node {
			scores[other] = hash(other + " " + node)
		}
	}
	ranked := slices.SortedFunc(maps.Keys(scores), func(a, b string) int { return cmp.Compare(scores[a], scores[b]) })
	return ranked[:min(len(ranked), replicas)]
}

// send sends a message, and notes the life of its receiver.
func (l *Tracker) send(ctx context.Context, node string, m message) error {
	reply, err := l.tell.Ask(ctx, node, m)
	if err != nil {
		return err
	}
	return l.meet(node, message{Born: reply.Born})
}

func (l *Tracker) onMessage(ctx context.Context, from string, m message) (message, error) {
	born := l.history.Progress().Born
	if born.IsZero() {
		return message{}, errNoHistory
	}
	err := l.meet(from, m)
	if err == nil && m.Last {
		err = l.pull(ctx, from, "")
		l.save()
	}
	return message{Born: born}, err
}

// meet records the life that a node has now.
func (l *Tracker) meet(node string, m message) error {
	life := Life{Node: node, Born: m.Born, Summary: m.Summary, First: m.Born, Seen: l.now()}
	if m.Born.IsZero() {
		return errNoHistory
	}
	if err := life.check(); err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if before, answered := l.present[node]; answered && before != life.key() {
		l.ended[node] = true
	}
	l.present[node] = life.key()
	delete(l.left, life.key())

	// Its own history covers the time in which it did not answer.
	if unnamed := (&Life{Node: node}).key(); !l.left[unnamed] && life.Seen.Sub(l.lives[unnamed].Seen) < sameLife {
		l.deleteLocked(unnamed)
	}
	if old, known := l.lives[life.key()]; known && m.Summary.Until.IsZero() {
		l.putLocked(merge(old, life))
	} else {
		l.mergeLocked(life)
	}
	return nil
}

// shared returns the lives that all nodes should have, by bucket. One without a daemon is shared only once it has ended,
// because each node deletes it when the daemon answers.
func (l *Tracker) shared() (lives [buckets.Count][]Life, sums []uint64) {
	members := l.members()
	l.mu.Lock()
	defer l.mu.Unlock()
	sums = make([]uint64, buckets.Count)
	for k, life := range l.lives {
		alive, isMember := members[life.Node]
		isRunning := alive && l.present[life.Node] == k
		if !isRunning && (!life.Born.IsZero() || !isMember) {
			b := hash(life.Node+life.Born.UTC().String()) % buckets.Count
			lives[b] = append(lives[b], life)
			sums[b] ^= life.sum()
		}
	}
	return lives, sums
}

func (l *Tracker) onRequest(_ context.Context, _ string, r request) (out response, err error) {
	if r.Node != "" {
		return response{Lives: l.latestOf(r.Node)}, nil
	}
	if len(r.Sums) != buckets.Count || r.From < 0 {
		return out, errors.New("invalid request for lives")
	}
	lives, sums := l.shared()
	next := buckets.Page(buckets.Sums(sums), buckets.Sums(r.Sums), r.From, responseSize, func(bucket int) (size int) {
		for _, life := range lives[bucket] {
			out.Lives, size = append(out.Lives, life), size+life.size()
		}
		return size
	})
	if next < buckets.Count {
		out.Next = next
	}
	return out, nil
}

// latestOf returns the last two lives of a name, of which the second may be running.
func (l *Tracker) latestOf(node string) (out []Life) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, life := range l.lives {
		if life.Node == node && !life.Born.IsZero() {
			out = append(out, life)
		}
	}
	slices.SortFunc(out, func(a, b Life) int { return a.Seen.Compare(b.Seen) })
	return out[max(0, len(out)-2):]
}

// pull merges the lives of one name that a peer has or, without a name, all that it shares.
func (l *Tracker) pull(ctx context.Context, peer, node string) error {
	r := request{Node: node}
	if node == "" {
		_, r.Sums = l.shared()
	}
	for {
		reply, err := l.fetch.Ask(ctx, peer, r)
		if err == nil {
			err = l.add(reply.Lives)
		}
		if err != nil || reply.Next <= r.From || reply.Next >= buckets.Count {
			return err
		}
		r.From = reply.Next
	}
}

// pullEnded fetches the summaries of the nodes that have stopped answering. If that fails, a later pullAny finds them.
func (l *Tracker) pullEnded(ctx context.Context, members map[string]bool) {
	l.mu.Lock()
	ended := slices.Collect(maps.Keys(l.ended))
	clear(l.ended)
	l.mu.Unlock()

	fanout.Each(ctx, ended, func(ctx context.Context, node string) {
		fanout.Each(ctx, replicasOf(node, members), func(ctx context.Context, replica string) {
			if replica != l.env.Config.Node {
				_ = l.pull(ctx, replica, node)
			}
		})
	})
}

// pullAny compares the tracker with that of a random node.
func (l *Tracker) pullAny(ctx context.Context) {
	l.mu.Lock()
	peers := slices.Collect(maps.Keys(l.present))
	l.mu.Unlock()
	if len(peers) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, fanout.Deadline)
	defer cancel()
	peer := peers[rand.IntN(len(peers))]
	if err := l.pull(ctx, peer, ""); err != nil {
		l.env.Log.Debug("summaries of removed nodes not synchronized", "node", peer, "err", err)
	}
}
