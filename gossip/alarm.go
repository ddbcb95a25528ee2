package gossip

import (
	"cmp"
	"errors"
	"maps"
	"sync"
	"time"
)

// Alarm reports a message that no correct member would send, from a member or another holder of the cluster's key. The
// message had no effect.
type Alarm struct {
	Node string // the sender's claimed name
	Kind AlarmKind
	What string
	More int // similar alarms suppressed since the last report
	// Owner is the node whose pinned key does not fit the message, if that is the cause. Correct members send such
	// messages too while that node gets a new machine; see [Cluster.Readmit].
	Owner string
}

// keyError reports data that was not signed with the key that is pinned for its owner.
type keyError struct {
	error
	owner string
}

func (e *keyError) Unwrap() error { return e.error }

// AlarmKind classifies an [Alarm].
type AlarmKind string

const (
	AlarmForged    AlarmKind = "forged"     // data in another node's name without its signature
	AlarmImpostor  AlarmKind = "impostor"   // a known node name with a different key
	AlarmNameClash AlarmKind = "name clash" // two live nodes have the same name
	AlarmRefused   AlarmKind = "refused"    // a write without the required signature, or a replayed one
	AlarmMalformed AlarmKind = "malformed"  // messages that no version of this program sends
	AlarmFull      AlarmKind = "full"       // a limit of this node was exceeded
)

// kindOf classifies the error of a message. It returns "" for errors that also occur between correct nodes.
func kindOf(err error) AlarmKind {
	switch {
	case errors.Is(err, errImpostor):
		return AlarmImpostor
	case errors.Is(err, ErrForged):
		return AlarmForged
	case errors.Is(err, ErrNotAllowed):
		return AlarmRefused
	case errors.Is(err, errFull):
		return AlarmFull
	case errors.Is(err, errMalformed):
		return AlarmMalformed
	}
	return ""
}

// Rate limits of alarms.
const (
	alarmEvery = time.Minute
	maxAlarms  = 1024 // combinations of node and kind that are tracked
)

// alarms suppresses repeats, so that a malicious node cannot flood the receiver.
type alarms struct {
	mu     sync.Mutex
	raised map[Alarm]*repeats // by Node and Kind
}

type repeats struct {
	at   time.Time // when the alarm was last raised
	more int       // the number suppressed since then
}

// allow records an alarm. It reports whether to raise it now, and how many were suppressed since the last one.
func (a *alarms) allow(node string, kind AlarmKind, now time.Time) (more int, allow bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	key := Alarm{Node: node, Kind: kind}
	if a.raised[key] == nil && len(a.raised) >= maxAlarms {
		maps.DeleteFunc(a.raised, func(_ Alarm, old *repeats) bool { return now.Sub(old.at) >= alarmEvery })
		if len(a.raised) >= maxAlarms {
			key.Node = "" // further nodes share one entry
		}
	}
	r := cmp.Or(a.raised[key], &repeats{})
	a.raised[key] = r
	if !r.at.IsZero() && now.Sub(r.at) < alarmEvery {
		r.more++
		return 0, false
	}
	more = r.more
	r.more = 0
	r.at = now
	return more, true
}

// forget ends the suppression of a node's alarms.
func (a *alarms) forget(node string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.raised, func(key Alarm, _ *repeats) bool { return key.Node == node })
}

// refuse counts a rejected message, and raises an alarm if it indicates misconduct.
func (g *Cluster) refuse(from string, err error) {
	g.counts.Refused.Add(1)
	kind := kindOf(err)
	if kind == "" {
		g.log.Debug("refused a message of the cluster", "node", from, "err", err)
		return
	}
	a := Alarm{Node: from, Kind: kind, What: err.Error()}
	if wrongKey, ok := errors.AsType[*keyError](err); ok {
		a.Owner = wrongKey.owner
	}
	g.alarm(a)
}

func (g *Cluster) alarm(a Alarm) {
	more, allow := g.alarms.allow(a.Node, a.Kind, g.config.Now())
	if !allow {
		return
	}
	a.More = more
	g.log.Warn("a member of the cluster was refused", "node", a.Node, "reason", a.Kind, "err", a.What, "count", more+1)
	if g.config.Alarm != nil {
		g.config.Alarm(a)
	}
}
