package store

import (
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// releaseAfter is the number of bytes that a scan reads before it releases their pages.
const releaseAfter = 2 << 20

// scan is b.ForEach for buckets that are read once and may be large. bbolt maps its file, so every page that was
// read would otherwise stay in the resident memory of the daemon, next to the decoded copy.
func scan(b *bbolt.Bucket, f func(key, value []byte) error) error {
	read := 0
	return b.ForEach(func(key, value []byte) error {
		read += len(key) + len(value)
		if read > releaseAfter {
			read = 0
			defer release(b.Tx())
		}
		return f(key, value)
	})
}

// releasePages calls release in a transaction of its own.
func (s *Store) releasePages() {
	_ = s.db.View(func(tx *bbolt.Tx) error { release(tx); return nil }) // fails only after Close
}

// release removes the mapped pages of the store from the daemon's resident memory. That is safe, because the mapping is
// shared and read-only, so the kernel reloads pages on demand, and tx keeps bbolt from remapping the file. A failure
// only costs memory.
func release(tx *bbolt.Tx) {
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), unix.MADV_DONTNEED)
}
