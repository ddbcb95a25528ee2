// Package backends applies policy to the real ends of the connections that the node translates or forwards.
//
// A workload's own rules see only a Service's address in place of the backend, and only the node in place of a
// masqueraded client. The [Node] owns the filter that sees both ends. Each workload's [Client] keeps its part of the
// filter current, and uses the node's connection table to end the open connections that are no longer allowed.
package backends

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/conntrack"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// pollInterval is how often the filter's records are read, and a failed write is retried.
const pollInterval = time.Second

// Config connects a Node to the daemon.
type Config struct {
	Node   string // this node's name
	Guards *firewall.Guards
	Index  *identity.Index
	// Lost means that the stored workloads are unknown, so the rules of the previous daemon must stay.
	Lost  bool
	Flow  func(workload string, r flow.Record) // a new connection matched the filter
	Ended func(workload string, r flow.Record) // open connections were ended
	Warn  func(key, text string)               // an empty text clears the warning
}

// Node is the state that the workloads of a node share. It is safe for concurrent use.
type Node struct {
	cfg     Config
	filter  *nodefilter.Filter
	reading sync.Mutex // held while the filter's records are read, and during a trace
	readAt  time.Time  // of the last reading; guarded by reading

	grouped groupListing
	tracked atomic.Bool // the node tracked connections before it had a shared group

	mu       sync.Mutex
	listed   listing
	listedAt time.Time // when the listing began
}

// Open takes over the filter of the caller's network namespace.
func Open(cfg Config) (*Node, error) {
	filter, err := firewall.OpenNodeFilter(cfg.Guards)
	if err != nil {
		return nil, err
	}
	return &Node{cfg: cfg, filter: filter}, nil
}

// Close leaves the filter active.
func (n *Node) Close() error { return n.filter.Close() }

// Start starts to filter masqueraded clients, once the node translates addresses.
func (n *Node) Start() {
	if needed, err := n.filter.Translates(); err == nil && needed { // after an error, the next call tries again
		startErr := n.filter.Start()
		n.warn("masquerade", "masqueraded clients are treated as the node", startErr)
		if _, writes := n.filter.SharedGroups(); writes == 0 {
			n.tracked.Store(true)
		}
	}
}

// SetAddrs sets the addresses of the node's interfaces. Call it before a workload admits a new one.
func (n *Node) SetAddrs(addrs []netip.Addr) {
	if err := n.filter.SetNodeAddrs(addrs); err != nil { // Run clears the warning when it has written the rules again
		n.warnFilter(err)
	}
}

// Refusal returns why the kernel lacks a table on the node that a workload needs, or nil.
func (n *Node) Refusal(workload string) error { return n.filter.Refusal(workload) }

// Restored replaces the previous daemon's rules. Call it when all running workloads are in the index.
func (n *Node) Restored() {
	n.Start()
	n.prune()
}

// prune removes the previous daemon's rules for workloads that no longer run.
func (n *Node) prune() {
	view := n.cfg.Index.View()
	keep := func(a netip.Addr) bool {
		w := view.Owner(a)
		if w != nil && w.Local {
			return true
		}
		elsewhere := w != nil && w.Node != "" && w.Node != n.cfg.Node
		return n.cfg.Lost && !elsewhere
	}
	err := n.filter.Prune(keep, n.cfg.Lost)
	n.warn("former filter", "rules of ended workloads remain on the node", err)
}

// Run reports the connections that match the filter until ctx ends. Call it after Restored.
func (n *Node) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-aligned.Tick(pollInterval):
		}
		n.prune()
		n.reading.Lock()
		n.report(n.filter.Read())
		n.reading.Unlock()
		n.grouped.forget()
		n.mu.Lock()
		n.listed = listing{} // it may be large
		n.listedAt = time.Time{}
		n.mu.Unlock()
	}
}

// Trace runs the trace of a probe. If the probe matches the filter, it is not reported as the workload's connection.
func (n *Node) Trace(ctx context.Context, t *firewall.Trace, p firewall.Probe) (firewall.Traced, error) {
	n.reading.Lock()
	defer n.reading.Unlock()
	traced, err := t.Run(ctx)
	records, readErr := n.filter.Read()
	isProbe := func(r flow.Record) bool {
		fromClient := r.Direction == policy.Egress && r.Client == p.Client && r.Protocol == p.Protocol
		return fromClient && (r.Server == traced.Backend || r.Server == p.Server)
	}
	if i := slices.IndexFunc(records, isProbe); i >= 0 {
		records[i].Count--
	}
	n.report(records, readErr)
	return traced, err
}

func (n *Node) report(records []flow.Record, err error) {
	n.warnFilter(err)
	since := n.readAt
	n.readAt = time.Now()
	for _, r := range records {
		if r.Event == flow.Usage {
			r.CountedSince = since
		}
		if w := n.cfg.Index.View().Owner(r.Client); w != nil && r.Direction == policy.Egress {
			r.Workload = w.ID
		}
		if r.Client.IsLoopback() { // the node has called one of its published ports
			r.Client = n.addrLike(r.Server)
		}
		if r.Workload != "" && r.Count > 0 {
			n.cfg.Flow(r.Workload, r)
		}
	}
}

// addrLike returns an address of the node, of the family of another one if it has any.
func (n *Node) addrLike(other netip.Addr) (own netip.Addr) {
	for _, a := range slices.Backward(n.cfg.Index.View().NodeAddrs) {
		if !own.IsValid() || (a.Is4() == other.Is4() && !a.IsLinkLocalUnicast()) {
			own = a
		}
	}
	return own
}

// listing is the node's translated connections. It is never modified.
type listing struct {
	toServices  map[netip.Addr][]conntrack.Connection // by client
	masqueraded map[netip.Addr][]conntrack.Connection // by local server
}

// list reads the node's connection table. Callers that wait together share one listing.
func (n *Node) list() (listing, error) { return n.listSince(time.Now()) }

// listSince is like list, and accepts a listing that began at a time or later.
func (n *Node) listSince(requested time.Time) (listing, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.listedAt.Before(requested) {
		return n.listed, nil
	}
	begin := time.Now()
	view := n.cfg.Index.View()
	l := listing{
		toServices:  map[netip.Addr][]conntrack.Connection{},
		masqueraded: map[netip.Addr][]conntrack.Connection{},
	}
	err := conntrack.Translated(func(c conntrack.Connection) {
		client := c.Client.Addr()
		server := c.Backend.Addr()
		if c.Dialed != c.Backend {
			l.toServices[client] = append(l.toServices[client], c)
		}
		if w := view.Owner(server); w != nil && w.Local && c.Source.Addr() != client {
			l.masqueraded[server] = append(l.masqueraded[server], c)
		}
	})
	n.warnConnections(err)
	if err == nil {
		n.listed = l
		n.listedAt = begin
	}
	return l, err
}

// connectionsOf returns the connections of some addresses.
func connectionsOf(byAddr map[netip.Addr][]conntrack.Connection, addrs []netip.Addr) (out []conntrack.Connection) {
	for _, a := range addrs {
		out = append(out, byAddr[a]...)
	}
	return out
}

func (n *Node) warnFilter(err error) {
	n.warn("node filter", "denied connections may pass through Services, node ports and published ports", err)
}

func (n *Node) warnConnections(err error) {
	n.warn("backend connections", "open connections through a Service are decided by the Service, not by their backend", err)
}

// warn sets a warning that states the effect of err, or clears it if err is nil.
func (n *Node) warn(key, effect string, err error) {
	text := ""
	if err != nil {
		text = effect + ": " + err.Error()
	}
	n.cfg.Warn(key, text)
}
