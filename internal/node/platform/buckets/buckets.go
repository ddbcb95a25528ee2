// Package buckets compares two copies of a collection by the checksums of its parts, so that nodes exchange only the parts that
// differ. The archive, the ledger and the tracker of removed nodes use it, each with its own messages.
package buckets

import "iter"

// Count is the number of parts. The messages between nodes depend on it.
const Count = 64

// Sums has the checksum of each bucket, which is the XOR of those of its records.
type Sums = [Count]uint64

// Differing yields the buckets whose checksums differ, in order, beginning with one of them.
func Differing(a, b Sums, from int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := max(from, 0); i < Count; i++ {
			if a[i] != b[i] && !yield(i) {
				return
			}
		}
	}
}

// Page passes the differing buckets to add, until the sizes that it returns reach a limit. It returns the first differing bucket
// that it has left out, or Count.
func Page(a, b Sums, from, limit int, add func(bucket int) (size int)) (next int) {
	size := 0
	for i := range Differing(a, b, from) {
		if size >= limit {
			return i
		}
		size += add(i)
	}
	return Count
}
