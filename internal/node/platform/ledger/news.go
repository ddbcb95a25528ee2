package ledger

import (
	"bytes"
	"encoding/json"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// maxNews limits the bytes of one batch of news.
	maxNews = 16 << 10
	// maxQueued limits the batches that wait.
	maxQueued = 4
)

// newsQueue has the additions of this node that were not sent yet, one per line.
type newsQueue struct {
	batches    [][]byte
	overflowed bool
	filled     chan struct{} // size 1
}

func (q *newsQueue) add(e entry) {
	line, _ := json.Marshal(e) // its value is valid JSON
	line = append(line, '\n')
	switch last := len(q.batches) - 1; {
	case last >= 0 && len(q.batches[last])+len(line) <= maxNews:
		q.batches[last] = append(q.batches[last], line...)
	case len(line) <= maxNews && len(q.batches) < maxQueued:
		q.batches = append(q.batches, line)
	default:
		q.overflowed = true
	}
	routine.Wake(q.filled)
}

// HasNews returns a channel that is signaled when [Ledger.TakeNews] may have something to return.
func (l *Ledger) HasNews() <-chan struct{} { return l.news.filled }

// TakeNews returns the next batch for [Ledger.Hear] on the other nodes, or nil. overflowed means that some additions fit
// into no batch, so that the others should pull this copy.
func (l *Ledger) TakeNews() (batch []byte, overflowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.news
	if len(q.batches) > 0 {
		batch, q.batches = q.batches[0], q.batches[1:]
	}
	if len(q.batches) > 0 {
		routine.Wake(q.filled)
	}
	overflowed, q.overflowed = q.overflowed, false
	return batch, overflowed
}

// Hear merges the news of another node. It skips lines that it cannot read.
func (l *Ledger) Hear(batch []byte) {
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
