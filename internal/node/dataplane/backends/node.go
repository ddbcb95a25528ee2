// Package backends enforces egress policy on the backend that a Service connection really reaches.
//
// A workload's own rules see only the Service's address. The [Node] filters new connections after the Service proxy has
// translated them. Each workload's [Client] uses the node's connection table to keep the open connections whose backend
// is still allowed, and to end the others.
package backends

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/conntrack"
)

// pollInterval is how often the filter's records are read, and a failed write is retried.
const pollInterval = time.Second

// Config connects a Node to the daemon.
type Config struct {
	Guards *firewall.Guards
	Index  *identity.Index
	Flow   func(workload string, r flow.Record) // a new connection matched the filter
	Ended  func(workload string, r flow.Record) // open connections were ended
	Warn   func(key, text string)               // an empty text clears the warning
}

// Node is the state that the workloads of a node share. It is safe for concurrent use.
type Node struct {
	cfg     Config
	filter  *firewall.BackendFilter
	reading sync.Mutex // held while the filter's records are read, and during a trace

	mu       sync.Mutex
	listed   map[netip.Addr][]conntrack.Connection
	listedAt time.Time // when the listing began
}

// Open takes over the filter of the caller's network namespace.
func Open(cfg Config) (*Node, error) {
	filter, err := firewall.OpenBackendFilter(cfg.Guards)
	if err != nil {
		return nil, err
	}
	return &Node{cfg: cfg, filter: filter}, nil
}

// Close leaves the filter active.
func (n *Node) Close() error { return n.filter.Close() }

// Restored removes the previous daemon's rules for workloads that no longer run. Call it when all are in the index.
func (n *Node) Restored() {
	view := n.cfg.Index.View()
	n.warnFilter(n.filter.DropInherited(func(a netip.Addr) bool {
		w := view.Owner(a)
		return w == nil || !w.Local
	}))
}

// Run reports the connections that match the filter until ctx ends.
func (n *Node) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-aligned.Tick(pollInterval):
		}
		n.reading.Lock()
		n.report(n.filter.Read())
		n.reading.Unlock()
		n.mu.Lock()
		n.listed, n.listedAt = nil, time.Time{} // it may be large
		n.mu.Unlock()
	}
}

// Trace runs the trace of a probe. If the probe matches the filter, it is not reported as the workload's connection.
func (n *Node) Trace(ctx context.Context, t *firewall.Trace, p firewall.Probe) (firewall.Traced, error) {
	n.reading.Lock()
	defer n.reading.Unlock()
	traced, err := t.Run(ctx)
	records, readErr := n.filter.Read()
	if i := slices.IndexFunc(records, func(r flow.Record) bool {
		return r.Client == p.Client && r.Protocol == p.Protocol && (r.Server == traced.Backend || r.Server == p.Server)
	}); i >= 0 {
		records[i].Count--
	}
	n.report(records, readErr)
	return traced, err
}

func (n *Node) report(records []flow.Record, err error) {
	n.warnFilter(err)
	for _, r := range records {
		if w := n.cfg.Index.View().Owner(r.Client); w != nil && r.Count > 0 {
			r.Workload = w.ID
			n.cfg.Flow(w.ID, r)
		}
	}
}

// connections lists the translated connections of some client addresses. Callers that wait together share one listing.
func (n *Node) connections(clients []netip.Addr) (out []conntrack.Connection, err error) {
	requested := time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listedAt.Before(requested) {
		begin := time.Now()
		listed, err := conntrack.Translated()
		if n.warnConnections(err); err != nil {
			return nil, err
		}
		n.listed, n.listedAt = listed, begin
	}
	for _, a := range clients {
		out = append(out, n.listed[a]...)
	}
	return out, nil
}

func (n *Node) warnFilter(err error) {
	n.warn("backend filter", "denied pods are reachable through Services that also have allowed pods", err)
}

func (n *Node) warnConnections(err error) {
	n.warn("backend connections", "open connections through a Service are decided by the Service, not by their backend", err)
}

func (n *Node) warn(key, effect string, err error) {
	text := ""
	if err != nil {
		text = effect + ": " + err.Error()
	}
	n.cfg.Warn(key, text)
}
