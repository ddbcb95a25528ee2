package dataplane

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// maxWorkloads limits the workloads of one node; each costs a goroutine and several sockets.
	maxWorkloads = 4096
	// MaxInterfaces limits the interfaces of one workload.
	MaxInterfaces = 16
)

// Add adds a workload, or more interfaces of a known one.
func (dp *Manager) Add(record store.Workload) (_ Workload, known bool, err error) {
	dp.attaching.Lock()
	defer dp.attaching.Unlock()
	w, known, err := dp.admit(record)
	return w.view(), known, err
}

// Activate waits until the rules of an added workload are active. Its local peers are updated concurrently;
// awaitPeers waits for them. before is the generation of the identity index before the addition.
func (dp *Manager) Activate(ctx context.Context, added Workload, before uint64) (awaitPeers func(context.Context), err error) {
	w := added.internal()
	applied := w.requestSync("attach")

	// Those rules have the workload itself as a peer already, so the ADD does not wait for its next reconcile. That mostly
	// adds the rules for IPv6, which is dropped until then.
	peers := dp.affectedWorkloads(before)
	if i := slices.Index(peers, w); i >= 0 {
		peers = slices.Delete(peers, i, i+1)
		w.schedule("attach")
	}
	waitForPeers := startSync("peer "+w.String(), peers)
	dp.backends.Start()
	err = w.await(ctx, applied)
	if errors.Is(err, errDeferred) || errors.Is(err, errUnreadable) {
		err = nil // the workload is attached, and isolated later
	}
	return func(ctx context.Context) { waitForPeers(ctx) }, err
}

// Update edits the record of a workload, stores it and schedules the resulting rule changes. It does nothing
// if the workload is gone or edit returns false. edit must replace slices and maps rather than modify them.
func (dp *Manager) Update(target Workload, cause string, edit func(*store.Workload) bool) {
	w := target.internal()
	dp.attaching.Lock()
	defer dp.attaching.Unlock()
	record := w.Record()
	if dp.lookup(w.id) != w {
		return
	}
	changed := edit(&record)
	if !changed {
		return
	}
	if err := dp.records.keep(record); err != nil {
		w.log.Error("workload not stored", "err", err)
	}
	w.replace(record)
	dp.announce(w)
	w.schedule(cause)
	dp.ReconcilePeers(cause + " of " + w.String())
}

// Ready returns an error if no further workload can be added.
func (dp *Manager) Ready() error {
	if n := dp.Count(); n >= maxWorkloads {
		return apirow.Errorf(api.NotReady, "%d workloads, limit %d", n, maxWorkloads)
	}
	return nil
}

// admit finds or creates the workload of a record, which is persisted first. known reports whether it existed.
func (dp *Manager) admit(record store.Workload) (w *workload, known bool, err error) {
	w = dp.lookup(record.ID)
	former := dp.byCookie(record.Cookie)
	if w != nil && w.cookie == record.Cookie {
		if w.Record().NetNS == record.NetNS {
			return w, true, dp.extend(w, record)
		}
		// If the namespace is the same under another path, keep the path that stays valid.
		netns := record.NetNS
		record, _ = w.merged(record)
		record.NetNS = netns
	}
	// Either the ID has a new namespace (a restarted container), or the namespace has a new ID (a missed DEL). The
	// former workload is gone, but its rules stay until the new ones replace them.
	if former == w {
		former = nil
	}
	for _, old := range []*workload{w, former} {
		if old != nil {
			sameNamespace := old.cookie == record.Cookie
			dp.dropWorkload(old, "replaced by "+record.ID, sameNamespace)
		}
	}
	dp.records.markIncomplete(record.ID, record.Cookie)
	if err := dp.records.keep(record); err != nil {
		return nil, false, apirow.Errorf(api.Internal, "%w", err)
	}
	return dp.startWorkload(record), false, nil
}

// extend adds the interfaces of record that w does not have yet.
func (dp *Manager) extend(w *workload, record store.Workload) error {
	extended, changed := w.merged(record)
	if !changed {
		return nil
	}
	if len(extended.Interfaces) > MaxInterfaces {
		return apirow.Errorf(api.BadRequest, "workload %s: %d interfaces, limit %d", w, len(extended.Interfaces), MaxInterfaces)
	}
	dp.records.markIncomplete(w.id, w.cookie)
	if err := dp.records.keep(extended); err != nil {
		return apirow.Errorf(api.Internal, "%w", err)
	}
	w.mu.Lock()
	w.attached = time.Now()
	w.mu.Unlock()
	w.replace(extended)
	dp.host.NoticeGateways(record.Gateways)
	dp.announce(w)
	return nil
}

// Remove removes a workload, or one of its interfaces. An unknown container is not an error, because a DEL may be
// repeated, be late, or arrive after the state was lost.
func (dp *Manager) Remove(ctx context.Context, id, ifname, cause string) {
	known := dp.lookup(id)
	if known != nil {
		known.leaving.Add(1)
		defer known.leaving.Add(-1)
	}

	// An unknown workload needs the lock too: it leaves the table before its removal is complete.
	dp.attaching.Lock()
	defer dp.attaching.Unlock()

	// During the wait, it may have been removed, or replaced by the next run of a container, which keeps its ID.
	w := dp.lookup(id)
	if w == nil || known == nil || w.cookie != known.cookie {
		return
	}
	if remaining, stillAttached := w.without(ifname); stillAttached {
		if err := dp.records.keep(remaining); err != nil {
			dp.log.Error("workload not stored", "workload", w.String(), "err", err)
		}
		w.replace(remaining)
		dp.announce(w)
		if err := w.sync(ctx, cause); err != nil {
			dp.log.Warn("interface not detached", "workload", w.String(), "err", err)
		}
		return
	}
	dp.dropWorkload(w, cause, false)
}

// merged returns the record with the interfaces of another ADD, and whether it changed.
func (w *workload) merged(more store.Workload) (store.Workload, bool) {
	r := w.Record()
	changed := false
	r.Interfaces = slices.Clone(r.Interfaces)
	for _, ifc := range more.Interfaces {
		if at := slices.IndexFunc(r.Interfaces, func(i store.Interface) bool { return isEarlierName(i, ifc) }); at >= 0 {
			r.Interfaces = slices.Delete(r.Interfaces, at, at+1)
			changed = true
		}
		at := slices.IndexFunc(r.Interfaces, func(i store.Interface) bool { return i.Name == ifc.Name })
		switch {
		case at < 0:
			r.Interfaces = append(r.Interfaces, ifc)
			changed = true
		case !tamper.SameInterface(r.Interfaces[at], ifc) || r.Interfaces[at].Found:
			// The runtime recreated the interface under the same name, or it was discovered earlier.
			r.Interfaces[at] = ifc
			changed = true
		}
	}
	if !changed {
		return r, false
	}
	r.Gateways = ordered.Addrs(r.Gateways, more.Gateways)
	r.Resolvers = ordered.Addrs(r.Resolvers, more.Resolvers)
	return r, true
}

// isEarlierName reports whether an interface was discovered before the runtime renamed it to the announced one. Both would
// get a guard on the same host end.
func isEarlierName(discovered, announced store.Interface) bool {
	sameLink := discovered.HostIndex != 0 && discovered.HostIndex == announced.HostIndex
	return discovered.Found && sameLink && discovered.Name != announced.Name
}

// without returns the record without one interface, and whether an announced interface remains. An empty name
// stands for the whole workload.
func (w *workload) without(ifname string) (store.Workload, bool) {
	r := w.Record()
	if ifname == "" {
		return r, false
	}
	r.Interfaces = slices.DeleteFunc(slices.Clone(r.Interfaces), func(i store.Interface) bool { return i.Name == ifname })
	return r, slices.ContainsFunc(r.Interfaces, func(i store.Interface) bool { return !i.Found })
}
