package record

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	// filesPerLimit determines the size of a file, and so how much is removed at a time.
	filesPerLimit = 64
	// reserve is the free space that calls leave to the store of policies, in bytes. It is at most a tenth of the disk.
	// The other rows leave a quarter of it.
	reserve = 64 << 20
)

func (r *Recorder) sizeLimit() int64 { return int64(r.env.Config.History.Size) << 20 }

func (r *Recorder) maxAge() time.Duration {
	return time.Duration(r.env.Config.History.Days) * 24 * time.Hour
}

// prune removes the files beyond the limits. A stream may use the space that others leave, but the one that exceeds its
// share most gives it back first.
func (r *Recorder) prune() error {
	r.mu.Lock()
	now := r.followClockLocked()
	cutoff := now.Add(-r.maxAge() - max(r.clock.ahead, 0)) // a wrong clock must not empty the history
	r.mu.Unlock()

	total := int64(0)
	for _, s := range r.Streams {
		if err := s.RemoveBefore(cutoff); err != nil {
			return err
		}
		total += s.Size()
	}
	for total > r.sizeLimit() {
		s := slices.MaxFunc(r.Streams, func(a, b Stream) int { return cmp.Compare(a.Size()*b.share, b.Size()*a.share) })
		total -= s.Size()
		if err := s.RemoveOldest(); err != nil {
			return err
		}
		total += s.Size()
	}
	return nil
}

// checkSpace fails if the disk is too full for rows of a kind.
func (r *Recorder) checkSpace(kind string) error {
	var disk unix.Statfs_t
	if unix.Statfs(r.dir, &disk) != nil {
		return nil // the write creates the folder, or reports the error
	}
	needed := min(reserve, disk.Blocks*uint64(disk.Bsize)/10)
	if kind != api.RecordCalls {
		needed /= 4
	}
	if disk.Bavail*uint64(disk.Bsize) < needed {
		return fmt.Errorf("%s: less than %d KiB are free, which are left for policies", r.dir, needed>>10)
	}
	return nil
}
