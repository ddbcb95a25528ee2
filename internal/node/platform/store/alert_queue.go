package store

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"sync"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// maxUnsent limits the queued alerts. The oldest is dropped first.
const maxUnsent = 10_000

// maxUnsentBytes limits the total size of the queued alerts.
const maxUnsentBytes = 32 << 20

// maxUnstored limits the alerts that are kept in memory while the disk is full.
const maxUnstored = 1000

var (
	bucketUnsent = []byte("unsent") // big-endian uint64 number → alert that some sink has not received
	bucketSinks  = []byte("sinks")  // sink → number of the last alert that it has received
)

// AlertQueue keeps alerts on disk until all sinks have received them. Each sink has its own position in the queue.
type AlertQueue struct {
	Limit uint64 // maximum number of queued alerts; may be changed before the first Add

	store *Store

	mu          sync.Mutex
	first, last uint64 // the numbers of the queued alerts; the queue is empty if first exceeds last
	bytes       int
	unstored    map[uint64][]byte // alerts that could not be written, by number; the next successful write includes them
	received    map[string]uint64 // number of the last alert that was delivered, by sink
	lost        map[string]uint64 // number of alerts that were dropped before delivery, by sink
}

// OpenAlertQueue loads the queue. A new sink starts with the next alert.
func OpenAlertQueue(s *Store, sinks []string) (*AlertQueue, error) {
	q := &AlertQueue{
		Limit:    maxUnsent,
		store:    s,
		first:    1,
		unstored: map[uint64][]byte{},
		received: map[string]uint64{},
		lost:     map[string]uint64{},
	}
	err := s.db.View(func(tx *bbolt.Tx) error {
		if err := q.loadExtent(tx); err != nil {
			return err
		}
		for _, sink := range sinks {
			q.received[sink] = q.storedPosition(tx, sink)
		}
		return nil
	})
	return q, err
}

// loadExtent reads the range of numbers and the total size of the stored alerts.
func (q *AlertQueue) loadExtent(tx *bbolt.Tx) error {
	b := tx.Bucket(bucketUnsent)
	if b == nil {
		return nil
	}
	q.last = b.Sequence()
	q.first = q.last + 1
	if key, _ := b.Cursor().First(); len(key) == 8 {
		q.first = binary.BigEndian.Uint64(key)
	}
	return b.ForEach(func(_, data []byte) error {
		q.bytes += len(data)
		return nil
	})
}

// storedPosition returns the number of the last alert that a sink has received, clamped to the range of the queue. A
// new sink starts at the end of the queue.
func (q *AlertQueue) storedPosition(tx *bbolt.Tx, sink string) uint64 {
	b := tx.Bucket(bucketSinks)
	if b == nil {
		return q.last
	}
	raw := b.Get([]byte(sink))
	if len(raw) != 8 {
		return q.last
	}
	position := min(binary.BigEndian.Uint64(raw), q.last)
	return max(position, q.first-1)
}

// Add appends an alert and drops the oldest beyond the limits. It works from memory while the disk is full.
func (q *AlertQueue) Add(a *alert.Alert) error {
	data, err := json.Marshal(a)
	if err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.last++
	q.bytes += len(data)
	q.unstored[q.last] = data
	err = q.flushLocked()
	if err == nil || len(q.unstored) <= maxUnstored { // it is on disk, or waits in memory
		return nil
	}
	// Neither the disk nor memory has room, so the new alert is dropped.
	delete(q.unstored, q.last)
	for sink := range q.received {
		q.lost[sink]++
	}
	q.last--
	q.bytes -= len(data)
	return err
}

// flushLocked writes the unstored alerts and deletes the oldest beyond the limits. A failure changes nothing.
func (q *AlertQueue) flushLocked() error {
	first := q.first
	bytes := q.bytes
	err := q.store.update("alert for sinks", func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketUnsent)
		if err != nil {
			return err
		}
		if err := b.SetSequence(q.last); err != nil {
			return err
		}
		for n, data := range q.unstored {
			if err := b.Put(numberKey(n), data); err != nil {
				return err
			}
		}
		overLimit := func() bool { return q.last-first >= q.Limit || bytes > maxUnsentBytes }
		for first < q.last && overLimit() { // the newest alert always stays
			bytes -= len(b.Get(numberKey(first)))
			if err := b.Delete(numberKey(first)); err != nil {
				return err
			}
			first++
		}
		return putPositions(tx, q.received)
	})
	if err != nil {
		return err
	}
	clear(q.unstored)
	lastDeleted := first - 1
	for sink, received := range q.received {
		if received < lastDeleted { // the sink never gets the alerts in between
			q.lost[sink] += lastDeleted - received
			q.received[sink] = lastDeleted
		}
	}
	q.first = first
	q.bytes = bytes
	return nil
}

// putPositions stores the positions of the sinks, and deletes those of removed sinks.
func putPositions(tx *bbolt.Tx, positions map[string]uint64) error {
	if err := recreate(tx, bucketSinks); err != nil {
		return err
	}
	b := tx.Bucket(bucketSinks)
	for s, n := range positions {
		if err := b.Put([]byte(s), numberKey(n)); err != nil {
			return err
		}
	}
	return nil
}

// Next returns the oldest alert that a sink has not received and whose number is greater than after. n is the number of
// that alert, or 0 if there is none.
func (q *AlertQueue) Next(sink string, after uint64) (n uint64, a *alert.Alert, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n = max(q.received[sink], after) + 1
	if n > q.last {
		return 0, nil, nil
	}
	if data := q.unstored[n]; data != nil {
		err = json.Unmarshal(data, &a)
		return n, a, err
	}
	err = q.store.db.View(func(tx *bbolt.Tx) error {
		return json.Unmarshal(tx.Bucket(bucketUnsent).Get(numberKey(n)), &a)
	})
	if err != nil {
		err = fmt.Errorf("stored alert %d: %w", n, err)
	}
	return n, a, err
}

// Done records that a sink has all alerts up to n, and deletes those that every sink has.
func (q *AlertQueue) Done(sink string, n uint64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.received[sink] = max(q.received[sink], n)
	delivered := q.last // every sink has the alerts up to this number
	for _, received := range q.received {
		delivered = min(delivered, received)
	}
	for n, data := range q.unstored {
		if n <= delivered {
			q.bytes -= len(data)
			delete(q.unstored, n)
		}
	}
	first := q.first
	bytes := q.bytes
	err := q.store.update("what sinks have", func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketUnsent)
		if err != nil {
			return err
		}
		for ; first <= delivered; first++ {
			bytes -= len(b.Get(numberKey(first)))
			if err := b.Delete(numberKey(first)); err != nil {
				return err
			}
		}
		return putPositions(tx, q.received)
	})
	if err == nil {
		q.first = first
		q.bytes = bytes
	}
	return err
}

// Fill returns the usage of the queue's limits, from 0 to 1. A nil queue is empty.
func (q *AlertQueue) Fill() float64 {
	if q == nil {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	byCount := float64(q.last+1-q.first) / float64(q.Limit)
	bySize := float64(q.bytes) / maxUnsentBytes
	return max(byCount, bySize)
}

// Backlog returns the number of alerts that a sink has yet to receive, and the number that it has lost.
func (q *AlertQueue) Backlog(sink string) (waits, lost uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.last - q.received[sink], q.lost[sink]
}
