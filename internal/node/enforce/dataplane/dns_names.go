package dataplane

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/names"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Resolvers returns the DNS servers of the workload.
func (w *workload) Resolvers() []netip.Addr {
	return ordered.Addrs(w.Record().Resolvers, w.dp.cfg.Resolvers)
}

// DNSNames returns the names that the workload has resolved.
func (w *workload) DNSNames() DNSNames { return w.names.Known() }

// Names lists the names that local workloads learned from DNS responses.
func (dp *Manager) Names(context.Context) ([]api.Name, error) {
	out := []api.Name{}
	for _, w := range dp.all() {
		out = append(out, w.names.Rows()...)
	}
	return out, nil
}

// NamesOf returns the names under which a workload of this node knows an address.
func (dp *Manager) NamesOf(id string, server netip.Addr) []string {
	if w := dp.lookup(id); w != nil {
		return w.DNSNames().Of(server)
	}
	return nil
}

// NamesKnown returns the names under which a client, if it is a workload of this node, knows a server.
func (dp *Manager) NamesKnown(client, server identity.Peer) []string {
	if w := dp.ofPeer(client); w != nil {
		return w.DNSNames().Of(server.Addr)
	}
	return nil
}

// Resolutions returns what the workloads of a service on this node know about the hosts that match a pattern.
func (dp *Manager) Resolutions(service identity.Service, pattern string) (out []resolve.Resolution) {
	for _, w := range dp.all() {
		if me := w.scope.Identity(); me != nil && me.Service == service {
			for _, r := range w.names.Resolutions(pattern) {
				r.Workload, r.Name = me.ID, me.Name
				out = append(out, r)
			}
		}
	}
	return out
}

// OpenName allows an address in the background, as if a DNS response had returned it for the name.
func (dp *Manager) OpenName(client Workload, name string, addr netip.Addr) {
	w := client.internal()
	answer := flow.Answer{Names: []string{name}, Addrs: []flow.AnswerAddr{{Addr: addr}}}
	dp.Go(func() {
		allow := func(ns *firewall.Namespace) error { return w.names.Allow(ns, answer) }
		if err := w.withNamespace(w.ctx, allow); err != nil {
			w.log.Warn("address of a name not opened", "name", name, "addr", addr, "err", err)
		}
	})
}

// routineNames stores learned names until ctx ends. Each write contains all names of a workload, so it pauses
// after a write in proportion to the number of names written.
func (dp *Manager) routineNames(ctx context.Context) {
	const (
		pausePerName = time.Millisecond
		maxPause     = 10 * time.Second
	)
	dp.monitoring.namesDirty.Run(ctx, func() bool {
		written, ok := dp.storeNames()
		routine.Sleep(ctx, min(time.Duration(written)*pausePerName, maxPause))
		return ok
	})
}

// storeNames writes changed names and reports whether that succeeded.
func (dp *Manager) storeNames() (written int, ok bool) {
	byID := map[string]store.StoredNames{}
	versions := map[*names.Tracker]uint64{}
	for _, w := range dp.all() {
		if list, version, changed := w.names.Unstored(); changed {
			byID[w.id] = list
			versions[w.names] = version
			written += len(list.Names)
		}
	}
	if err := errors.Join(dp.store.PutNames(byID), dp.monitoring.lookups.Store()); err != nil {
		dp.health.Warn("names", fmt.Sprintf("learned DNS names are not stored: %v", err))
		return 0, false
	}
	dp.health.Warn("names", "") // clears the warning
	for t, version := range versions {
		t.MarkStored(version)
	}
	return written, true
}

// leaveNames passes the names of all workloads to the next daemon, whatever happens to the store until then.
func (dp *Manager) leaveNames() {
	byID := map[string]store.StoredNames{}
	for _, w := range dp.all() {
		if n := w.names.All(); len(n.Names)+len(n.Aliases) > 0 {
			byID[w.id] = n
		}
	}
	if err := dp.records.copies.PutNames(byID); err != nil {
		dp.log.Warn("DNS names are kept only in the store", "err", err)
	}
}
