package firewall

import (
	"errors"
	"os"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// unconnected says that the namespace has no TCP socket at all, as before its first program. The kernel counts
// them; to list them it walks the connections of the whole machine.
func (ns *Namespace) unconnected() bool {
	none := true
	err := netns.EnterFile(ns.file, func() error {
		for _, file := range []string{"sockstat", "sockstat6"} {
			text, err := os.ReadFile("/proc/thread-self/net/" + file)
			if err != nil && !errors.Is(err, os.ErrNotExist) { // without IPv6 there is one of them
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
