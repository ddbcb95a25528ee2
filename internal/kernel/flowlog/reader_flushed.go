package flowlog

import (
	"maps"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// flushedDenials has the incoming denials that a change of rules removed from the sets. They confirm the messages that
// were still unread. Outgoing denials need no copy; see [Reader.admitUnconfirmed].
type flushedDenials struct {
	mu      sync.Mutex
	expires map[LogKey]time.Time // at most nftnames.DeniedSize
}

// SaveDenials copies the denials that changes are about to remove. Call it immediately before they are committed through
// sock. r may be nil. SaveDenials is safe for concurrent use.
func SaveDenials(r *Reader, sock *nft.Socket, changes []nft.Change) {
	if r == nil || r.confirm == nil {
		return
	}
	for _, c := range changes {
		if c.Op != nft.FlushSet && c.Op != nft.DeleteSet || c.Table.Name != r.confirm.tableName() {
			continue
		}
		for _, family := range []int{4, 6} {
			if set := nftnames.DeniedSet(policy.Ingress, family); c.Name == set || c.Name == nftnames.SpareSet(set) {
				r.confirm.flushed.save(sock, c, family)
			}
		}
	}
}

func (f *flushedDenials) save(sock *nft.Socket, c nft.Change, family int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.expires, func(_ LogKey, expires time.Time) bool { return now.After(expires) })
	if len(f.expires) == 0 {
		f.expires = map[LogKey]time.Time{} // releases the memory of a scan
	}

	// An error must not stop the change of rules. The client's next packet is logged again.
	_ = sock.EachExpiring(c.Table, c.Set, func(key []byte, left time.Duration) {
		if k, ok := usageParseKey(key, family); ok && len(f.expires) < nftnames.DeniedSize {
			denial := LogKey{Peer: k.Addr, Dir: policy.Ingress, denied: true, protocol: k.Protocol, part: k.port}
			f.expires[denial] = now.Add(left)
		}
	})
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
