package flowlog

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// flushedDenials has the elements that changes of rules removed from the denied sets. They confirm the messages that were
// still unread, and have the repeats that were only counted.
type flushedDenials struct {
	mu      sync.Mutex
	expires map[LogKey]time.Time // at most maxFlushed
	unread  []flushedElement     // likewise; see [ReadFlushed]
}

// maxFlushed is the size of the denied sets of both directions, for one family.
const maxFlushed = 2 * nftnames.DeniedSize

type flushedElement struct {
	set   usageSet
	key   UsageKey
	count UsageCount
}

// SaveDenials copies the denials that changes are about to remove. Call it immediately before they are committed through
// sock, and call committed if that succeeds. r may be nil. SaveDenials is safe for concurrent use.
func SaveDenials(r *Reader, sock *nft.Socket, changes []nft.Change) (committed func()) {
	if r == nil || r.confirm == nil {
		return func() {}
	}
	var saved []flushedElement
	for _, c := range changes {
		if c.Op != nft.FlushSet && c.Op != nft.DeleteSet || c.Table.Name != r.confirm.tableName() {
			continue
		}
		sets := usageSets()
		if i := slices.IndexFunc(sets, func(s usageSet) bool { return s.denied && s.name == c.Name }); i >= 0 {
			saved = append(saved, dumpDenials(sock, c.Table, sets[i])...)
		}
	}
	if len(saved) == 0 {
		return func() {}
	}

	f := &r.confirm.flushed
	f.remember(saved)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.unread = append(f.unread, saved[:min(len(saved), maxFlushed-len(f.unread))]...)
	}
}

// dumpDenials returns the elements of a set. An error must not stop the change of rules; a message that lacks its element
// then becomes a gap in the history.
func dumpDenials(sock *nft.Socket, table *nft.Table, set usageSet) (list []flushedElement) {
	wasIgnoring := sock.IgnoreInterrupted
	defer func() { sock.IgnoreInterrupted = wasIgnoring }()
	sock.IgnoreInterrupted = true

	now := time.Now()
	seen := map[UsageKey]bool{} // a dump can repeat an element
	_ = readElements(sock, table, set, func(k UsageKey, c UsageCount, timeLeft time.Duration) {
		if !seen[k] {
			seen[k], c.expires = true, now.Add(timeLeft).UnixNano()
			list = append(list, flushedElement{set, k, c})
		}
	})
	return list
}

func (f *flushedDenials) remember(list []flushedElement) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.expires, func(_ LogKey, expires time.Time) bool { return now.After(expires) })
	if len(f.expires) == 0 {
		f.expires = map[LogKey]time.Time{} // releases the memory of a scan
	}
	for _, e := range list[:min(len(list), maxFlushed-len(f.expires))] {
		denial := LogKey{Peer: e.key.Addr, Dir: e.set.dir, denied: true, protocol: e.key.Protocol, part: e.key.port}
		f.expires[denial] = time.Unix(0, e.count.expires)
	}
}

// confirm marks the entries whose element would still exist without the change of rules.
func (f *flushedDenials) confirm(entries []logEntry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range entries {
		e := &entries[i]
		e.confirmed = e.confirmed || time.Now().Before(f.expires[e.key])
	}
}

// ReadFlushed is like [Meter.Read] for the elements that changes of rules have removed. Call it after each change, before
// any other reading. The result has only records.
func ReadFlushed(m *Meter) (u Usage) {
	if m.cfg.Of == nil {
		return u
	}
	r := m.cfg.Of.Log()
	if r == nil || r.confirm == nil {
		return u
	}
	f := &r.confirm.flushed
	f.mu.Lock()
	list := f.unread
	f.unread = nil
	f.mu.Unlock()

	now := time.Now()
	counted := map[UsageKey]UsageCount{}
	for _, e := range list {
		m.account(&u, counted, e.set, e.key, e.count, now, time.Unix(0, e.count.expires).Sub(now))
		delete(m.last, e.key) // the next element with this key starts at zero
	}
	slices.SortFunc(u.Denied, usageOrder)
	return u
}
