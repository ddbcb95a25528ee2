package firewall

import (
	"os"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Former names. They stay so that programs written for them still compile.
const (
	// Deprecated: use ReplyAllowedSize.
	ServedSize = ReplyAllowedSize
	// Deprecated: use UDPPendingSize.
	ClientsSize = UDPPendingSize
	// Deprecated: use UDPCacheSize.
	RecentSize = UDPCacheSize
	// Deprecated: use UDPCacheTimeout.
	RecentTimeout = UDPCacheTimeout
	// Deprecated: use CanaryTable.
	TripwireTable = CanaryTable
)

// Seizure is the former name of [Takeover].
//
// Deprecated: use Takeover.
type Seizure = Takeover

// OpenNamespace opens a network namespace by path.
//
// Deprecated: open the file, and see with the ioctl NS_GET_NSTYPE that it is a network namespace.
func OpenNamespace(path string) (*os.File, error) { return netns.Open(path) }

// Enter runs f on a thread that is inside the network namespace at path.
//
// Deprecated: use the package github.com/vishvananda/netns.
func Enter(path string, f func() error) error { return netns.Enter(path, f) }

// EnterFile is [Enter] for a namespace that is open already.
//
// Deprecated: use the package github.com/vishvananda/netns.
func EnterFile(target *os.File, f func() error) error { return netns.EnterFile(target, f) }

// SameNamespace says whether two paths are the same network namespace now.
//
// Deprecated: compare the files with os.SameFile.
func SameNamespace(a, b string) (bool, error) {
	fa, err := netns.Open(a)
	if err != nil {
		return false, err
	}
	defer fa.Close()
	fb, err := netns.Open(b)
	if err != nil {
		return false, err
	}
	defer fb.Close()
	return netns.Same(fa, fb)
}

// IsOwnNamespace says whether path is the network namespace that this process itself runs in.
//
// Deprecated: compare the file with that of /proc/thread-self/ns/net.
func IsOwnNamespace(path string) (bool, error) { return netns.IsOwn(path) }

// Cookie returns the number that the kernel gives to a network namespace once.
//
// Deprecated: use the socket option SO_NETNS_COOKIE.
func Cookie(path string) (uint64, error) { return netns.Cookie(path) }

// CookieFile is [Cookie] for a namespace that is open already.
//
// Deprecated: use the socket option SO_NETNS_COOKIE.
func CookieFile(f *os.File) (uint64, error) { return netns.CookieFile(f) }

// Guarded says whether answers are believed as the guards saw them.
//
// Deprecated: nothing depends on it.
func (a *Answers) Guarded() bool { return a.guards != nil }
