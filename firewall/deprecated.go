package firewall

import (
	"net/netip"
	"os"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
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
// Deprecated: open the file, and verify its type with the ioctl NS_GET_NSTYPE.
func OpenNamespace(path string) (*os.File, error) { return netns.Open(path) }

// Enter runs f on a thread that is inside the network namespace at path.
//
// Deprecated: use the package github.com/vishvananda/netns.
func Enter(path string, f func() error) error { return netns.Enter(path, f) }

// EnterFile is [Enter] for a namespace that is open already.
//
// Deprecated: use the package github.com/vishvananda/netns.
func EnterFile(target *os.File, f func() error) error { return netns.EnterFile(target, f) }

// SameNamespace reports whether two paths are the same network namespace now.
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

// IsOwnNamespace reports whether path is the network namespace that this process itself runs in.
//
// Deprecated: compare the file with that of /proc/thread-self/ns/net.
func IsOwnNamespace(path string) (bool, error) { return netns.IsOwn(path) }

// Cookie returns the kernel's unique number for a network namespace.
//
// Deprecated: use the socket option SO_NETNS_COOKIE.
func Cookie(path string) (uint64, error) { return netns.Cookie(path) }

// CookieFile is [Cookie] for a namespace that is open already.
//
// Deprecated: use the socket option SO_NETNS_COOKIE.
func CookieFile(f *os.File) (uint64, error) { return netns.CookieFile(f) }

// Masquerade applies the ingress policy of workloads to the clients that the node masquerades. It is safe for
// concurrent use.
type Masquerade struct {
	sock   *nft.Socket
	filter *nodefilter.Filter
}

// NewMasquerade returns a Masquerade for the caller's namespace. Nothing is active before Begin.
func NewMasquerade() (*Masquerade, error) {
	cfg, err := nodeFilterConfig()
	if err != nil {
		return nil, err
	}
	return &Masquerade{cfg.Socket, nodefilter.New(cfg)}, nil
}

// Join makes g own the table. Call it before any other method.
func (m *Masquerade) Join(g *Guards) { m.sock.CommitThrough(g.sock, g.commit) }

// Needed reports whether the node translates addresses or tracks connections.
func (m *Masquerade) Needed() (bool, error) { return m.filter.Translates() }

// Begin activates the table, in place of that of a previous process.
func (m *Masquerade) Begin() error {
	if err := m.filter.Start(); err != nil {
		return err
	}
	return m.filter.Prune(func(netip.Addr) bool { return false }, false)
}

// Put sets the policy of a workload. self lists the connections that it may not open to itself through a Service.
func (m *Masquerade) Put(id string, spec Spec, self []policy.Entry) error {
	if m == nil || m.filter == nil {
		return nil
	}
	return m.filter.PutIngress(id, nodefilter.Ingress{Spec: spec, Self: self})
}

// Forget removes a workload.
func (m *Masquerade) Forget(id string) error {
	if m == nil || m.filter == nil {
		return nil
	}
	return m.filter.Remove(id)
}

// Read returns the masqueraded connections since the last call. The callback whose maps an address to its workload.
func (m *Masquerade) Read(whose func(netip.Addr) string) ([]flow.Record, error) {
	records, err := m.filter.Read()
	for i, r := range records {
		records[i].Workload = whose(r.Server)
	}
	return records, err
}

// Hides reports whether a connection that a workload received from the node was masqueraded.
func (m *Masquerade) Hides(r flow.Record) bool {
	return m != nil && m.filter != nil && m.filter.Hides(r)
}

// Close releases the table. It stays active.
func (m *Masquerade) Close() error { return m.filter.Close() }

// BackendRules are one workload's part of a [BackendFilter].
type BackendRules = nodefilter.Egress

// BackendFilter drops new connections that the node has translated from a Service address to a denied backend. It is
// safe for concurrent use.
type BackendFilter struct{ filter *nodefilter.Filter }

// OpenBackendFilter opens the filter of the caller's namespace, which g then owns. The rules of a previous process stay
// active until [BackendFilter.DropInherited].
func OpenBackendFilter(g *Guards) (*BackendFilter, error) {
	f, err := OpenNodeFilter(g)
	if err != nil {
		return nil, err
	}
	return &BackendFilter{f}, nil
}

// Put replaces a workload's rules with the union of the given ones.
func (f *BackendFilter) Put(id string, rules ...BackendRules) error {
	if len(rules) == 0 {
		return f.filter.Remove(id)
	}
	return f.filter.PutEgress(id, rules...)
}

// DropInherited removes the previous process's rules for the matching client addresses.
func (f *BackendFilter) DropInherited(match func(client netip.Addr) bool) error {
	return f.filter.DropInheritedEgress(match)
}

// Read returns the connections that matched the filter since the last call. Their Workload is not set.
func (f *BackendFilter) Read() ([]flow.Record, error) { return f.filter.Read() }

// Close releases the filter. The table stays active.
func (f *BackendFilter) Close() error { return f.filter.Close() }

// Warnings describes the protections that this kernel or the workload's interfaces lack.
func (ns *Namespace) Warnings() []string {
	out := slices.Clone(ns.features.warnings)
	for _, l := range ns.Limitations() {
		out = append(out, l.Text)
	}
	return out
}

// NewGuards returns a Guards for the caller's network namespace. Close it after its Namespaces.
func NewGuards() (*Guards, error) { return ResumeGuards(nil) }
