package firewall

import (
	"context"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nswatch"
)

// MeterConfig selects the workload whose counters are read.
type MeterConfig struct {
	Namespace string       // path of the network namespace
	Workload  string       // copied to every record
	Addrs     []netip.Addr // the workload's addresses; records use the first of each family
	// Of is the Namespace that owns the rules. It provides the name of the table, and whether another process may have
	// written to it before Open. If Of is nil, the table is TableName and is trusted.
	Of *Namespace
}

// WatchConfig selects the namespace to watch.
type WatchConfig struct {
	Namespace string      // path of the network namespace; if empty, the caller's
	Own       *Namespace  // the Namespace whose own changes are ignored, or nil; close it after the Watch
	Adopted   bool        // a previous Watch created the canary table, so its absence is reported as an event
	Tell      func(Event) // called for one event at a time; must not block or call the Watch
	// LayoutChanged is called like Tell when an interface, an address or a qdisc is added, changed or removed, even if
	// that raises no event. It may be nil.
	LayoutChanged func()
}

// NewMeter opens a meter. It keeps the namespace alive until it is closed.
func NewMeter(cfg MeterConfig) (*Meter, error) {
	o := flowlog.MeterOptions{Namespace: cfg.Namespace, Workload: cfg.Workload, Addrs: cfg.Addrs}
	if ns := cfg.Of; ns != nil {
		o.Of = &flowlog.TableOwner{Table: ns.Table, Log: ns.log, Met: ns.recordSeen, Kept: ns.kept, Fresh: ns.fresh}
	}
	return flowlog.OpenMeter(o)
}

// Watcher receives the events of many namespaces on one goroutine.
type Watcher struct{ events *nswatch.Watcher }

// NewWatcher creates a Watcher. Close it after its watches.
func NewWatcher() (*Watcher, error) {
	events, err := nswatch.NewWatcher()
	if err != nil {
		return nil, err
	}
	return &Watcher{events}, nil
}

// Run delivers events until ctx ends.
func (o *Watcher) Run(ctx context.Context) error { return o.events.Run(ctx) }

// Close releases the Watcher.
func (o *Watcher) Close() error { return o.events.Close() }

// Watch starts to report changes in a namespace. The existing state raises no events.
func (o *Watcher) Watch(cfg WatchConfig) (*Watch, error) {
	options := nswatch.Options{
		Namespace:     cfg.Namespace,
		Adopted:       cfg.Adopted,
		Report:        cfg.Tell,
		LayoutChanged: cfg.LayoutChanged,
	}
	if ns := cfg.Own; ns != nil {
		options.OwnPort = ns.workloadSock.Port
		options.Exclusive = func(f func(*nft.Socket)) {
			ns.mu.Lock()
			defer ns.mu.Unlock()
			f(ns.workloadSock)
		}
	}
	return o.events.Watch(options)
}
