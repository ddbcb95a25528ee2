package flowlog

import (
	"cmp"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// decodeBuffer is scratch space, shared by all logs that one goroutine reads.
type decodeBuffer struct {
	entries []logEntry    // the entries of one read
	lag     time.Duration // how long the entries may have waited to be read
}

// logEntry is a decoded record with the state of its confirmation.
type logEntry struct {
	record    flow.Record
	indev     int
	key       LogKey
	confirmed bool
}

// batch decodes the messages of one read, calls f for the confirmed records, and returns the number of messages.
func (r *Reader) batch(buffer *decodeBuffer, b []byte, now time.Time, f func(flow.Record, int)) (messages int) {
	buffer.entries = buffer.entries[:0]
	for msg := range netlink.Messages(b) {
		if msg.Kind != nflog.PacketKind {
			continue // the end of a batch
		}
		messages++
		r.message(buffer, msg.Body, now)
	}
	if r.confirm != nil {
		responded := r.confirmEntries(buffer.entries)
		if !responded {
			return messages
		}
	}
	for i := range buffer.entries {
		e := &buffer.entries[i]
		unconfirmed := r.confirm != nil && e.key.Peer.IsValid() && !e.confirmed
		if unconfirmed && !r.admitUnconfirmed(e, now, buffer.lag) {
			continue
		}
		r.records.Add(1)
		f(e.record, e.indev)
	}
	return messages
}

// admitUnconfirmed reports whether to accept a record whose set element is missing, and counts forged records. After a
// long lag the element may have expired, so the record is accepted unless this log has carried forged or foreign
// messages before.
func (r *Reader) admitUnconfirmed(e *logEntry, now time.Time, lag time.Duration) bool {
	if r.cfg.Probe != nil && r.cfg.Probe(&e.record) {
		return false
	}
	trusted := r.forged.Load()+r.foreign.Load() == 0
	if lag >= lateAfter {
		if !trusted {
			r.doubtful.Add(1)
		}
		return trusted
	}
	justFlushed := e.key.denied && now.UnixNano()-r.emptied.Load() < int64(emptiedWait+lag)
	if !justFlushed {
		r.forged.Add(1)
		return false
	}

	// The packet may have come between [SaveDenials] and the change, and the client may never try again. A workload gains
	// nothing by forging a denial of its own call, but a record of an incoming call would accuse another workload.
	admitted := trusted && e.record.Direction == policy.Egress && e.record.Stopped()
	if !admitted {
		r.unproven.Add(1)
	}
	return admitted
}

// Unproven returns the number of denials that were dropped because a change of rules may have removed their elements.
func Unproven(r *Reader) uint64 { return r.unproven.Load() }

// lateAfter is the lag beyond which a missing set element may simply have expired. Elements live for a minute.
const lateAfter = 45 * time.Second

// emptiedWait is how long after a flush of the denied sets a message from before the flush may still arrive.
const emptiedWait = time.Second

// Emptied records that a change of rules is about to flush the denied sets. Messages that were logged just before may
// lack an element, and must not count as forged. The next packet is logged again.
func (r *Reader) Emptied() {
	if r != nil {
		r.emptied.Store(time.Now().UnixNano())
	}
}

// confirmEntries marks the entries that are in the sets. If the kernel does not respond, it counts all as doubtful and
// returns false.
func (r *Reader) confirmEntries(entries []logEntry) bool {
	for try := 1; ; try++ {
		err := r.confirm.confirm(entries)
		if err == nil {
			return true
		}
		if try == nft.ApplyTries {
			r.doubtful.Add(uint64(len(entries)))
			return false
		}
	}
}

// LogDelay is the time from a packet to the reading of its message on an idle node.
const LogDelay = logWait*10*time.Millisecond + 10*time.Millisecond

// maxMessageAge is the greatest plausible age of a message.
const maxMessageAge = time.Minute

// packetTime returns the kernel's timestamp of a packet, or now if it is missing or implausible, as after a clock
// change.
func packetTime(stamp, now time.Time) time.Time {
	if stamp.After(now) || stamp.Before(now.Add(-maxMessageAge)) {
		return now
	}
	return stamp
}

// message decodes a message and appends its record, if any, to the buffer.
func (r *Reader) message(buffer *decodeBuffer, body []byte, now time.Time) {
	m, ok := nflog.Parse(body)
	if m.Numbered {
		r.lost.Add(uint64(m.Sequence - r.next)) // subtracted in 32 bits, because the number wraps
		r.next = m.Sequence + 1
	}
	if !ok {
		r.malformed.Add(1)
		return
	}
	e := logEntry{record: flow.Record{Time: packetTime(m.Time, now), Workload: r.cfg.Workload}, indev: m.InDev}
	var outcome decodeOutcome
	e.key, outcome = decodeRecord(&m, &e.record)
	switch outcome {
	case decodeForeign:
		r.foreign.Add(1)
		return
	case decodeMalformed:
		r.malformed.Add(1)
		return
	case decodePartial:
		r.malformed.Add(1)
	}
	if e.record.Sensor == flow.InNamespace {
		e.indev = cmp.Or(m.InDev, m.OutDev) // identifies a virtual machine, whose rules are on the node
	}
	buffer.entries = append(buffer.entries, e)
}
