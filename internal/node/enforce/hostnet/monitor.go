// Package hostnet tracks the addresses, links and traffic control redirects of the node, and inspects the interfaces
// that connect containers to it.
package hostnet

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
)

// Monitor watches the network namespace of the node.
type Monitor struct {
	log           *slog.Logger
	netlinkErrors telemetry.NetlinkErrors
	hooks         Hooks

	links       atomic.Pointer[nodeLinks] // nil before the first read
	linkChanges atomic.Uint64             // number of link changes; 0 if unknown
	redirects   tcRedirects

	refreshing sync.Mutex // held while addresses are read and published, so that an older list cannot replace a newer one

	mu         sync.Mutex
	linkAddrs  []netip.Addr
	proxyAddrs []netip.Addr
}

// Hooks connect the monitor to the workloads.
type Hooks struct {
	AddrsChanged    func()                 // the addresses of the node were read again
	InUse           func(ifindex int) bool // reports whether a workload has this host interface
	RedirectChanged func(ifindex int)      // the guard of this host interface must move
}

// New creates the Monitor. Call Connect before using it.
func New(e env.Env) *Monitor {
	return &Monitor{
		log:           e.Log,
		netlinkErrors: e.NetlinkErrors,
		redirects:     tcRedirects{byIndex: map[int]tcRedirect{}},
	}
}

// Connect sets the hooks.
func (hn *Monitor) Connect(hooks Hooks) { hn.hooks = hooks }

// Run watches for changes until ctx ends.
func (hn *Monitor) Run(ctx context.Context) error {
	return routine.Group(ctx, hn.watchAddrs, hn.watchLinks, hn.watchRedirects)
}

// Addrs returns a copy of the addresses of the node.
func (hn *Monitor) Addrs() []netip.Addr {
	hn.mu.Lock()
	defer hn.mu.Unlock()
	return slices.Clone(hn.linkAddrs)
}

// Links returns the links as they were last read, or nil.
func (hn *Monitor) Links() *nodeLinks { return hn.links.Load() }

// LinkVersion returns a number that changes with any link, or 0 if changes are not being received.
func (hn *Monitor) LinkVersion() uint64 { return hn.linkChanges.Load() }
