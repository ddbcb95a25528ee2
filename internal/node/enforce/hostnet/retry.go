package hostnet

import (
	"errors"
	"time"

	"github.com/vishvananda/netlink"
)

// dumpTries limits the attempts of a dump; together they take over a second.
const dumpTries = 50

// RetryDump repeats a netlink dump that a concurrent change interrupted, which is normal on a busy node.
func RetryDump[T any](list func() ([]T, error)) (out []T, err error) {
	for try := range dumpTries {
		time.Sleep(time.Duration(try) * time.Millisecond)
		if out, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return out, err
}
