// Package removednodes keeps a summary of the history of each node that has left the cluster: when it ran which service, and
// with what protection. A report can then name the calls that it lacks, and still show that a service was protected.
//
// A node may end without a warning, so it keeps sending its summary to a few replicas (exchange.go). The others know only
// that it exists. When it stops answering, they fetch the summary from its replicas, and from then on all nodes have it,
// including those that join later. If the replicas end together with the node, its whole life is a gap for all services.
package removednodes

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// maxSize limits the sum of Life.size, to about 25 MiB. The oldest lives expire first.
	maxSize = 400_000
	// sameLife is how long a name may have been absent and still belong to its last life, until its daemon answers.
	sameLife = 10 * time.Minute
	// expiredNodes is the name of the life that stands for all expired ones. No node has such a name.
	expiredNodes = "removed nodes"
)

// History is the history of this node, as [record.Recorder] has it.
type History interface {
	Read(context.Context, api.RecordQuery) (api.Records, error)
	Progress() record.Progress
}

// Tracker has the lives of the other nodes, and earlier ones of this node's name.
type Tracker struct {
	env     env.Env
	history History
	tell    *fanout.Call[message, message]
	fetch   *fanout.Call[request, response]
	started time.Time
	rounds  rounds // used only by Run

	saving sync.Mutex // held while files are written; taken before mu

	mu      sync.Mutex
	lives   map[key]Life
	size    int
	present map[string]key  // the lives of the nodes that answer
	ended   map[string]bool // the names whose summaries must be fetched
	left    map[key]bool    // their names were seen outside of the cluster, so a node that has one now is another
	dirty   map[key]bool    // their files are out of date
}

// New creates the Tracker.
func New(e env.Env, history History) *Tracker {
	l := &Tracker{env: e, history: history, lives: map[key]Life{}, present: map[string]key{},
		ended: map[string]bool{}, left: map[key]bool{}, dirty: map[key]bool{}}
	l.started = l.now()
	l.registerCalls()
	return l
}

func (l *Tracker) now() time.Time { return l.env.Now().UTC().Truncate(time.Millisecond) }

// cutoff returns the time before which the history has expired.
func (l *Tracker) cutoff() time.Time { return l.now().AddDate(0, 0, -l.env.Config.History.Days) }

// add merges lives from other nodes or from files.
func (l *Tracker) add(list []Life) error {
	for i := range list {
		if err := list[i].check(); err != nil {
			return err
		}
	}
	own := key{l.env.Config.Node, l.history.Progress().Born.UnixMilli()}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, life := range list {
		if life.key() != own || life.Born.IsZero() {
			l.mergeLocked(life)
		}
	}
	l.expireLocked()
	return nil
}

func (l *Tracker) mergeLocked(life Life) {
	old, known := l.lives[life.key()]
	if known {
		life = merge(old, life)
	}
	if !known || life.sum() != old.sum() {
		l.putLocked(life)
		l.dirty[life.key()] = true
	}
}

func (l *Tracker) putLocked(life Life) {
	if old, known := l.lives[life.key()]; known {
		l.size -= old.size()
	}
	l.lives[life.key()] = life
	l.size += life.size()
}

func (l *Tracker) deleteLocked(k key) {
	if old, known := l.lives[k]; known {
		l.size -= old.size()
		delete(l.lives, k)
		delete(l.left, k)
		l.dirty[k] = true
	}
}

// expireLocked replaces the lives beyond the limits of age and size by one that covers all services.
func (l *Tracker) expireLocked() {
	cutoff := l.cutoff()
	var list []Life
	for k, life := range l.lives {
		if life.Node != expiredNodes && l.present[life.Node] != k && (l.size > maxSize || life.Seen.Before(cutoff)) {
			list = append(list, life)
		}
	}
	slices.SortFunc(list, func(a, b Life) int { return a.Seen.Compare(b.Seen) })
	for _, life := range list {
		if l.size > maxSize || life.Seen.Before(cutoff) {
			l.deleteLocked(life.key())
			l.mergeLocked(Life{Node: expiredNodes, Seen: ordered.Earlier(life.Seen, l.now())})
		}
	}
}

// currentLocked returns the life that each node of the cluster has now, as far as it is known.
func (l *Tracker) currentLocked(members map[string]bool) map[string]key {
	current, recent := maps.Clone(l.present), l.now().Add(-sameLife)
	maps.DeleteFunc(current, func(node string, _ key) bool { _, isMember := members[node]; return !isMember })
	for k, life := range l.lives {
		_, isMember := members[life.Node]
		_, answers := l.present[life.Node]
		if !isMember || answers || life.Node == l.env.Config.Node || l.left[k] || life.Seen.Before(recent) {
			continue
		}
		if other, found := current[life.Node]; !found || supersedes(life, l.lives[other]) {
			current[life.Node] = k
		}
	}
	return current
}

// supersedes reports whether a is the later life of a name. One without a daemon yields to one that was seen with it.
func supersedes(a, b Life) bool {
	seen := func(l Life) time.Time {
		if l.Born.IsZero() {
			return l.Seen.Add(-sameLife)
		}
		return l.Seen
	}
	return seen(a).After(seen(b))
}

// members returns the nodes of the cluster, and whether each is alive.
func (l *Tracker) members() map[string]bool {
	alive, missing := l.env.Hub.Nodes()
	out := map[string]bool{}
	for _, m := range missing {
		out[m.Node] = false
	}
	for _, node := range alive {
		out[node] = true
	}
	return out
}

// witness notes that the nodes still belong to the cluster, and what runs on those whose daemons do not answer.
func (l *Tracker) witness(members map[string]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for node := range l.present {
		if !members[node] {
			delete(l.present, node)
			l.ended[node] = true
		}
	}

	for k := range l.lives {
		if _, isMember := members[k.node]; !isMember {
			l.left[k] = true
		}
	}

	now, current := l.now(), l.currentLocked(members)
	unreported := l.unreportedLocked(members, current)
	for node := range members {
		k, known := current[node]
		ran := unreported[node]
		if node == l.env.Config.Node || !known && len(ran.services) == 0 {
			continue
		}
		life := Life{Node: node, First: now, Seen: now, Services: withServices(nil, ran.services)}
		if known {
			life.Born, life.Summary = l.lives[k].Born, l.lives[k].Summary
		} else { // its workloads started before it was noticed
			began := ordered.Later(ran.since, l.accountedUntilLocked(node))
			life.First = ordered.Earlier(began.UTC().Truncate(time.Millisecond), now)
		}
		if _, answers := l.present[node]; answers {
			l.putLocked(merge(l.lives[k], life)) // not worth a write
		} else {
			l.mergeLocked(life)
			delete(l.left, life.key())
		}
	}
}

// Ended returns the lives that no node of the cluster has any more.
func (l *Tracker) Ended() (out []Life) {
	members := l.members()
	l.mu.Lock()
	defer l.mu.Unlock()
	current := l.currentLocked(members)
	for k, life := range l.lives {
		_, isMember := members[life.Node]
		_, answers := l.present[life.Node]
		awaited := life.Born.IsZero() && isMember && !answers && life.Node != l.env.Config.Node
		if current[life.Node] != k && !awaited {
			out = append(out, life)
		}
	}
	return out
}

// Knows reports whether a life is this node's, or in the tracker.
func (l *Tracker) Knows(node string, born time.Time) bool {
	own := node == l.env.Config.Node && born.Equal(l.history.Progress().Born)
	l.mu.Lock()
	defer l.mu.Unlock()
	_, known := l.lives[key{node, born.UnixMilli()}]
	return own || known
}

// HasElder reports whether the history of the cluster began before a time.
func (l *Tracker) HasElder(than time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, life := range l.lives {
		if life.Node == expiredNodes || !life.Born.IsZero() && life.Born.Before(than) {
			return true
		}
	}
	return false
}

// IsFirst reports whether the history of the cluster began with a life.
func (l *Tracker) IsFirst(life *Life) bool {
	return !life.Born.IsZero() && life.Born.Before(l.history.Progress().Born) && !l.HasElder(life.Born)
}
