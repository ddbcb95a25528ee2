package dataplane

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// names has the addresses that a workload learned from DNS responses. It lives as long as the workload.
type names struct {
	*flow.Names
	load atomic.Value // float64: firewall.Answers.Load at the last sweep

	// mu is held from looking at what policy says to that being active, so that an answer never puts
	// back what an older policy said.
	mu      sync.Mutex
	entries []policy.NameEntry
	applied bool   // the namespace has the addresses for entries
	stored  uint64 // version that is in the store
	refused uint64 // told of already
}

// dnsReader reads one namespace's answers.
type dnsReader struct {
	*firewall.Answers
	cfg  firewall.AnswersConfig
	end  context.CancelFunc
	done chan struct{}

	unseen, failed uint64 // told of already
}

// Resolvers are the DNS servers that the workload was configured with.
func (w *workload) Resolvers() []netip.Addr {
	return Union(w.Record().Resolvers, w.dp.cfg.Resolvers)
}

// followNames updates the addresses allowed by name for the current policy. Call it before the rules are applied.
func (w *workload) followNames(ctx context.Context, g *nsHandle, spec firewall.Spec) error {
	n := &w.names
	n.mu.Lock()
	touched := n.Keep(w.opens())
	if !n.applied || !slices.Equal(n.entries, spec.Sides.Egress.Names) {
		n.entries = spec.Sides.Egress.Names
		patterns := make([]string, 0, len(n.entries))
		for _, e := range n.entries {
			patterns = append(patterns, e.Name)
		}
		n.SetPatterns(patterns)
		touched = Union(n.Addrs(), g.ns.Learned()) // addresses without an entry are revoked
	}
	err := g.ns.Learn(w.openingsLocked(touched))
	n.applied = err == nil
	n.mu.Unlock()
	if err != nil {
		return fmt.Errorf("names: %w", err)
	}
	w.listen(ctx, g, spec)
	return nil
}

// listen starts or stops reading DNS responses. A failure is only a warning and is retried at the next sweep.
func (w *workload) listen(ctx context.Context, g *nsHandle, spec firewall.Spec) {
	cfg := firewall.AnswersConfig{Namespace: w.Record().NetNS, Interfaces: spec.Interfaces, Closed: spec.AnswersClosed, Hear: spec.HearsOnly(), Of: g.ns}
	if g.answers != nil && (!spec.Hears() || !reflect.DeepEqual(g.answers.cfg, cfg)) {
		g.answers.close(w)
		g.answers = nil
	}
	about := "answers " + w.id
	if g.answers != nil || !spec.Hears() {
		w.dp.health.Warn(about, "")
		return
	}
	a, err := firewall.OpenAnswers(cfg)
	if err != nil {
		w.dp.health.Warn(about, fmt.Sprintf("%s: no names are learned, and the addresses allowed by name are not updated: %v", w, err))
		return
	}
	w.dp.health.Warn(about, "")
	a.Asked = w.onDNSQuery
	ctx, end := context.WithCancel(ctx)
	l := &dnsReader{Answers: a, cfg: cfg, end: end, done: make(chan struct{})}
	g.answers = l
	go func() {
		defer close(l.done)
		if err := a.Run(ctx, func(x flow.Answer) error {
			err := w.onAnswer(g.ns, x)
			w.dp.netlinkErrors.Count(telemetry.NetlinkNames, err)
			return err
		}); err != nil {
			w.log.Error("DNS response reader stopped", "err", err)
		}
	}()
}

// onDNSQuery checks a queried name for DNS tunneling. Only the DNS reader calls it.
func (w *workload) onDNSQuery(name string) {
	if a := w.questions.Ask(name, w.dp.index.View().Workload(w.id), w.dp.now()); a != nil {
		a.Node = w.dp.cfg.Node
		w.dp.alerts.Send(*a)
	}
}

// close stops the reader. Clients retry the queries whose responses were still queued.
func (l *dnsReader) close(w *workload) {
	if l == nil {
		return
	}
	l.end()
	<-l.done
	if err := l.Close(); err != nil {
		w.log.Warn("DNS answers not closed", "err", err)
	}
}

// onAnswer allows the addresses of a DNS response, which is delivered after it returns.
func (w *workload) onAnswer(ns *firewall.Namespace, a flow.Answer) error {
	n := &w.names
	n.mu.Lock()
	defer n.mu.Unlock()
	touched := n.Learn(a, w.opens(), w.dp.now())
	if n.Version() != n.stored {
		w.dp.namesDirty.Mark()
	}
	if len(touched) == 0 {
		return nil
	}
	return ns.Learn(w.openingsLocked(touched))
}

// useName keeps the names of an address to which a workload connects.
func (dp *Manager) useName(id string, r *flow.Record) {
	if r.Direction != policy.Egress {
		return
	}
	if w := dp.lookup(id); w != nil {
		w.names.Use(r.Server, dp.now())
	}
}

// routineNames stores learned names until ctx ends. Each write contains all names of a workload, so a large one
// delays the next.
func (dp *Manager) routineNames(ctx context.Context) {
	const pausePerName, maxPause = time.Millisecond, 10 * time.Second
	dp.namesDirty.Run(ctx, func() bool {
		written, ok := dp.storeNames()
		select {
		case <-time.After(min(time.Duration(written)*pausePerName, maxPause)):
		case <-ctx.Done():
		}
		return ok
	})
}

// openingsLocked returns the entries allowed for each address. They do not expire in the kernel, so they outlast
// any downtime of the daemon.
func (w *workload) openingsLocked(addrs []netip.Addr) []firewall.Learned {
	out := make([]firewall.Learned, 0, len(addrs))
	for _, a := range addrs {
		entries, _ := w.names.Openings(a, w.names.entries)
		out = append(out, firewall.Learned{Addr: a, Entries: entries})
	}
	return out
}

// opens returns a filter for addresses that a name may allow. Only external ones qualify: a DNS server must not be
// able to open pods, Services, nodes or metadata servers.
func (w *workload) opens() func(netip.Addr) bool {
	view := w.dp.index.View()
	return func(a netip.Addr) bool {
		switch p := view.Peer(a); p.Kind {
		case identity.Pod, identity.Node, identity.VIP:
			return false
		}
		return slices.ContainsFunc(view.World(), func(p netip.Prefix) bool { return p.Contains(a) })
	}
}

// sweepNames removes addresses that are replaced, expired and unused.
func (w *workload) sweepNames(g *nsHandle) {
	n := &w.names
	w.reportNameErrors(g.answers)
	if g.ns == nil || n.Idle(w.dp.now()) {
		return
	}
	used, err := g.ns.InUse()
	if err == nil {
		n.mu.Lock()
		touched := n.Keep(w.opens())
		touched = Union(touched, n.Sweep(func(a netip.Addr) bool { return used[a] }, w.dp.now()))
		err = g.ns.Learn(w.openingsLocked(touched))
		if n.Version() != n.stored {
			w.dp.namesDirty.Mark()
		}
		n.mu.Unlock()
	}
	if err != nil && !errors.Is(err, firewall.ErrGone) {
		w.log.Warn("names not swept", "err", err)
	}
}

// NamesOf returns the names under which a workload of this node knows an address.
func (dp *Manager) NamesOf(id string, server netip.Addr) []string {
	w := dp.lookup(id)
	if w == nil {
		return nil
	}
	return w.names.Of(server)
}

// NamesKnown returns the names under which a client, if it is a workload of this node, knows a server.
func (dp *Manager) NamesKnown(client, server identity.Peer) []string {
	if w := dp.ofPeer(client); w != nil {
		return w.names.Of(server.Addr)
	}
	return nil
}

// OpenName allows an address in the background, as if a DNS response had returned it for the name.
func (dp *Manager) OpenName(of Workload, name string, addr netip.Addr) {
	w := of.internal()
	answer := flow.Answer{Names: []string{name}, Addrs: []flow.AnswerAddr{{Addr: addr}}}
	w.dp.Go(func() {
		if err := w.withNamespace(w.ctx, func(ns *firewall.Namespace) error { return w.onAnswer(ns, answer) }); err != nil {
			w.log.Warn("address of a name not opened", "name", name, "addr", addr, "err", err)
		}
	})
}

// DNSNames returns the names that the workload has resolved.
func (w *workload) DNSNames() DNSNames { return w.names.Names }
