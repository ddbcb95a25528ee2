// Package names learns the addresses of DNS names from the responses that a workload receives, and allows those that
// its policy names.
package names

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/holder"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/aliases"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Tracker has the names of one workload. It implements [monitor.Monitor]. Like the methods of that interface,
// Follow is for the goroutine of the workload; the others are safe for concurrent use.
type Tracker struct {
	OnResponse func(response []byte) // if set before Follow, it is called with each DNS response
	OnAlias    func(context.Context) // if set before Follow, it is called before a response with a new alias is delivered
	Aliases    aliases.Table

	Holder *holder.Client // if set before Follow, it releases the responses that wait for a killed or frozen daemon

	scope   monitor.Scope
	changed func() // called when there are names to store
	known   *flow.Names
	answers atomic.Pointer[firewall.Answers] // those of reader, for other goroutines
	load    atomic.Value                     // float64: firewall.Answers.Load at the last poll

	tunnels alert.Questions // used by the reader only
	reader  *reader         // nil: DNS responses are not read
	refused uint64          // the number of refused addresses that was already reported

	// writing is held from reading entries until the result is in the kernel, so that a response never restores what an
	// older policy allowed. It is taken before mu, which never waits for the kernel.
	writing sync.Mutex

	mu        sync.Mutex
	entries   []policy.NameEntry
	applied   bool   // the namespace has the addresses for entries
	switching bool   // the kernel may still have the rules for earlier entries
	stored    uint64 // the version that is in the store

	usesAliases  bool   // the workload has dnsName rules or a query filter
	aliasVersion uint64 // of the aliases when they last had to be stored
}

// New returns an empty Tracker, which calls changed when [Tracker.Unstored] has something new.
func New(scope monitor.Scope, changed func()) *Tracker {
	return &Tracker{
		scope:   scope,
		changed: changed,
		known:   flow.NewNames(flow.NameLimits{}),
		tunnels: alert.Questions{Test: scope.Config.Alerts.DNSTunnel},
	}
}

// Known returns the names. Callers must not modify them.
func (t *Tracker) Known() *flow.Names { return t.known }

// Use keeps the names of an address to which the workload connects.
func (t *Tracker) Use(a netip.Addr) { t.known.Use(a, t.scope.Now()) }

// Writer makes a spec active, together with the addresses whose permissions by name change with it.
type Writer func(firewall.Spec, []firewall.Learned) error

// Follow takes a workload to the rules of spec, so that no DNS response is missed and no address loses a permission that
// both policies give it. active is nil if the rules in the kernel are unknown.
func (t *Tracker) Follow(ctx context.Context, ns *firewall.Namespace, active *firewall.Spec, spec firewall.Spec, write Writer) error {
	// The first names may replace a wider permission. Their sets and the queue therefore come first, and allow nothing yet.
	prepare := func() error {
		firstNames := active != nil && len(active.Sides.Egress.Names) == 0 && len(spec.Sides.Egress.Names) > 0
		if !firstNames || spec.Mode != policy.Enforce || !slices.EqualFunc(active.Interfaces, spec.Interfaces, firewall.Interface.Equal) {
			return nil
		}
		queueing := *active
		queueing.Sides.Egress.Names = spec.Sides.Egress.Names
		queueing.IPv6Later = false
		return write(queueing, nil)
	}
	if err := t.listen(ctx, ns, spec, prepare); err != nil {
		return err
	}
	if err := t.switchTo(ns, spec, write); err != nil {
		return err
	}
	t.leaveQueue(ctx, ns, spec)
	return nil
}

// switchTo writes spec with the addresses that its names allow.
func (t *Tracker) switchTo(ns *firewall.Namespace, spec firewall.Spec, write Writer) error {
	t.writing.Lock()
	unlock := sync.OnceFunc(t.writing.Unlock)
	defer unlock()

	list, switching := t.setEntries(ns, spec)
	t.noteAliases()
	if !switching {
		unlock()
		return write(spec, nil)
	}

	err := write(spec, list)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applied, t.switching = err == nil, false
	return err
}

// setEntries adopts the names of spec. It reports whether permissions by name may change, and for which addresses.
func (t *Tracker) setEntries(ns *firewall.Namespace, spec firewall.Spec) (list []firewall.Learned, switching bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	touched := t.known.Keep(t.opens())
	otherNames := !t.applied || !slices.Equal(t.entries, spec.Sides.Egress.Names)
	if otherNames {
		t.entries = spec.Sides.Egress.Names
		patterns := make([]string, 0, len(t.entries))
		for _, e := range t.entries {
			patterns = append(patterns, e.Name)
		}
		t.known.SetPatterns(patterns)
		touched = ordered.Addrs(t.known.Addrs(), ns.Learned()) // addresses without an entry are revoked
	}
	t.usesAliases = len(t.entries) > 0 || spec.Queries.Allowed != nil
	t.switching = otherNames || len(touched) > 0
	return t.openingsLocked(touched), t.switching
}

// Query checks a queried name for DNS tunneling. Calls must not overlap.
func (t *Tracker) Query(name string) {
	if a := t.tunnels.Ask(name, t.scope.Identity(), t.scope.Now()); a != nil {
		a.Node = t.scope.Config.Node
		t.scope.Alerts.Send(*a)
	}
}

// Allow learns and allows the addresses of a DNS response, which is delivered after it returns. If ns is nil, no rules
// change.
func (t *Tracker) Allow(ns *firewall.Namespace, a flow.Answer) error {
	// The namespace is locked while its rules change, so a response that allows nothing new must not ask it.
	if changed := t.learn(a); len(changed) > 0 && ns != nil {
		return t.write(ns, changed)
	}
	return nil
}

// learn records an answer, and returns the addresses whose permissions may differ from those in the kernel.
func (t *Tracker) learn(a flow.Answer) (touched []netip.Addr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	version := t.known.Version()
	before := map[netip.Addr][]policy.Entry{}
	for _, record := range a.Addrs {
		before[record.Addr], _ = t.known.Openings(record.Addr, t.entries)
	}

	for _, asked := range t.asAskedLocked(a) {
		touched = ordered.Addrs(touched, t.known.Learn(asked, t.opens(), t.scope.Now()))
	}
	if t.versionLocked() != t.stored {
		t.changed()
	}

	// During a switch, only the new rules may allow a new address, so its response waits for them.
	if !t.applied || t.switching && t.known.Version() != version {
		return touched
	}
	return slices.DeleteFunc(touched, func(a netip.Addr) bool {
		was, inAnswer := before[a]
		is, _ := t.known.Openings(a, t.entries)
		return len(t.entries) == 0 || inAnswer && slices.Equal(was, is)
	})
}

// write gives some addresses their current permissions in the kernel.
func (t *Tracker) write(ns *firewall.Namespace, addrs []netip.Addr) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	t.mu.Lock()
	list := t.openingsLocked(addrs)
	t.mu.Unlock()

	err := ns.Learn(list)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applied = t.applied && err == nil
	return err
}

// openingsLocked returns the entries allowed for each address. They do not expire in the kernel, so they outlast
// any downtime of the daemon.
func (t *Tracker) openingsLocked(addrs []netip.Addr) []firewall.Learned {
	out := make([]firewall.Learned, 0, len(addrs))
	for _, a := range addrs {
		entries, _ := t.known.Openings(a, t.entries)
		out = append(out, firewall.Learned{Addr: a, Entries: entries})
	}
	return out
}

// opens returns a filter for addresses that a name may allow. Only external ones qualify: a DNS server must not be
// able to open pods, Services, nodes or metadata servers.
func (t *Tracker) opens() func(netip.Addr) bool {
	view := t.scope.Index.View()
	return func(a netip.Addr) bool {
		switch p := view.Peer(a); p.Kind {
		case identity.Pod, identity.Node, identity.VIP:
			return false
		}
		return view.VIPNames[a] == "" && view.InWorld(a)
	}
}

// Applied does nothing: [Tracker.Follow] has done the work before.
func (t *Tracker) Applied(*firewall.Namespace) {}

// Poll reports errors and removes addresses that are replaced, expired and unused.
func (t *Tracker) Poll(ns *firewall.Namespace, due monitor.Due) {
	if due&monitor.Counters == 0 {
		return
	}
	t.reportErrors()
	if t.Aliases.Expire(t.scope.Now()) {
		t.noteAliases()
	}
	if t.known.Idle(t.scope.Now()) {
		return
	}
	if err := t.sweep(ns); err != nil && !errors.Is(err, firewall.ErrGone) {
		t.scope.Log().Warn("names not swept", "err", err)
	}
}

func (t *Tracker) sweep(ns *firewall.Namespace) error {
	used, err := ns.InUse()
	if err != nil {
		return err
	}
	t.mu.Lock()
	revoked := t.known.Keep(t.opens())
	swept := t.known.Sweep(func(a netip.Addr) bool { return used[a] }, t.scope.Now())
	touched := ordered.Addrs(revoked, swept)
	if t.versionLocked() != t.stored {
		t.changed()
	}
	t.mu.Unlock()
	return t.write(ns, touched)
}

// Stop stops reading responses.
func (t *Tracker) Stop(bool) {
	t.stopReader()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applied = false // the namespace may be opened again
}

// Close does nothing.
func (t *Tracker) Close() error { return nil }
