package ledger

import (
	"bytes"
	"encoding/json"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// maxUpdates limits the bytes of one batch of updates.
	maxUpdates = 16 << 10
	// maxQueued limits the batches that wait.
	maxQueued = 4
)

// updateQueue has the additions of this node that were not sent yet, one per line.
type updateQueue struct {
	batches    [][]byte
	overflowed bool
	filled     chan struct{} // size 1
}

func (q *updateQueue) add(e entry) {
	line, _ := json.Marshal(e) // its value is valid JSON
	line = append(line, '\n')
	switch last := len(q.batches) - 1; {
	case last >= 0 && len(q.batches[last])+len(line) <= maxUpdates:
		q.batches[last] = append(q.batches[last], line...)
	case len(line) <= maxUpdates && len(q.batches) < maxQueued:
		q.batches = append(q.batches, line)
	default:
		q.overflowed = true
	}
	routine.Wake(q.filled)
}

// HasUpdates returns a channel that is signaled when [Ledger.TakeUpdates] may have something to return.
func (l *Ledger) HasUpdates() <-chan struct{} { return l.updates.filled }

// TakeUpdates returns the next batch for [Ledger.Receive] on the other nodes, or nil. overflowed means that some additions fit
// into no batch, so that the others should pull this copy.
func (l *Ledger) TakeUpdates() (batch []byte, overflowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.updates
	if len(q.batches) > 0 {
		batch, q.batches = q.batches[0], q.batches[1:]
	}
	if len(q.batches) > 0 {
		routine.Wake(q.filled)
	}
	overflowed, q.overflowed = q.overflowed, false
	return batch, overflowed
}

// Receive merges the updates of another node. It skips lines that it cannot read.
func (l *Ledger) Receive(batch []byte) {
	for line := range bytes.Lines(batch) {
		var e entry
		if json.Unmarshal(line, &e) == nil {
			l.merge(e)
		}
	}
}

func (l *Ledger) merge(e entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mergeLocked(e)
}
