package hostnet

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/firewall"
)

// PollInterval is the interval at which links are polled for counters and for BPF programs, which raise no event.
const PollInterval = 10 * time.Second

// nodeLinks is a snapshot of the node's interfaces.
type nodeLinks struct {
	At time.Time
	Of map[int]firewall.NodeLink
}

// ReadLinks reads the links of the node and reports whether that succeeded.
func (hn *Monitor) ReadLinks() bool {
	links, err := firewall.NodeLinks()
	if err != nil {
		hn.log.Warn("interfaces not inspected", "err", err)
		return false
	}
	hn.links.Store(&nodeLinks{time.Now(), links})
	return true
}

// nameSocket is a socket in the daemon's own namespace, used to look up interface names (netdevice(7)).
var nameSocket, errNameSocket = unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)

// InterfaceName returns the name of an interface in the daemon's own namespace.
func InterfaceName(index int) (string, error) {
	if errNameSocket != nil {
		return "", errNameSocket
	}
	r, err := unix.NewIfreq("")
	if err != nil {
		return "", err
	}
	r.SetUint32(uint32(index))
	if err := unix.IoctlIfreq(nameSocket, unix.SIOCGIFNAME, r); err != nil {
		return "", err
	}
	return r.Name(), nil
}
