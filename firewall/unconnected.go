package firewall

import (
	"errors"
	"os"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// unconnected reports whether the namespace has no TCP socket, as before its first process starts. It reads the
// kernel's counters, because listing sockets walks those of the whole machine.
func (ns *Namespace) unconnected() bool {
	none := true
	err := netns.EnterFile(ns.file, func() error {
		for _, file := range []string{"sockstat", "sockstat6"} {
			text, err := os.ReadFile("/proc/thread-self/net/" + file)
			if err != nil && !errors.Is(err, os.ErrNotExist) { // sockstat6 is missing without IPv6
				return err
			}
			for line := range strings.Lines(string(text)) {
				f := strings.Fields(line) // TCP: inuse 0 orphan 0 …
				none = none && !(len(f) > 2 && strings.HasPrefix(f[0], "TCP") && f[2] != "0")
			}
		}
		return nil
	})
	return none && err == nil
}
