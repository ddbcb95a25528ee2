package firewall

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
)

// Sending is a TCP connection with what the other end has of it.
type Sending struct {
	Local, Remote netip.AddrPort
	Bytes         uint64
}

// SentMost is the connection of a network namespace that sent most, of those that are open now; false: there is
// none.
func SentMost(path string) (most Sending, found bool, err error) {
	file, err := netns.Open(path)
	if err != nil {
		return most, false, err
	}
	defer file.Close()
	d, err := sockdiag.Open(file, path)
	if err != nil {
		return most, false, err
	}
	defer d.Close()
	err = d.Transfers(func(t sockdiag.Transfer) {
		if t.Sent > most.Bytes {
			most, found = Sending{t.Local, t.Remote, t.Sent}, true
		}
	})
	return most, found, err
}
