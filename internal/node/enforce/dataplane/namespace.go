package dataplane

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/backends"
)

// nsHandle has the resources of a namespace. Only the goroutine of the workload uses it.
type nsHandle struct {
	ns      *firewall.Namespace // nil until it is open
	inode   uint64              // of the namespace
	watched bool                // the holder has its socket and the watch has been started

	inspected time.Time // when the interfaces were last read
	links     []int     // their indexes at that time
	initial   []string  // interfaces without an ADD that existed at the first inspection
	relocate  bool      // the interfaces must be read again, because the record could not be updated

	entriesLevel int  // the multiple of maxEntries that was exceeded at the last report; see reportEntries
	redirected   bool // NAT rules rewrite incoming packets
	hookFull     bool // the rules could not move to the boundary
	layout       layoutWatch
	freeze       freeze
	basis        basis
	inputs       *inputs // of the latest reconcile

	backends *backends.Client
	dropped  []ruleset.Access // the denied clients that are in effect
}

// open opens the namespace, starting with the flow log so that the first message of the rules has a reader. want is the
// ruleset that will be applied, or nil if it is unknown.
func (w *workload) open(ctx context.Context, g *nsHandle, want *firewall.Ruleset) error {
	if g.ns != nil {
		return nil
	}
	r := w.Record()
	reader, err := w.flowLog.Bind()
	if err != nil && !errors.Is(err, unix.EPERM) { // another reader of the log must not delay the rules
		return err
	}
	ifcs, err := w.interfaces()
	if err != nil {
		return errors.Join(err, reader.Close())
	}
	ns, err := firewall.Open(firewall.Config{
		NetNS:      r.NetNS,
		Interfaces: ifcs,
		Socket:     w.dp.holder.inherited(w.cookie),
		Want:       want,
		Left:       w.dp.left.take(w.cookie),
		Untouched:  w.dp.left.untouched,
		Guards:     w.dp.hostGuards,
	})
	if errors.Is(err, firewall.ErrOwned) {
		w.dp.holder.refetch(w.cookie) // for the retry
	}
	if err != nil {
		return errors.Join(err, reader.Close())
	}
	w.dp.holder.closeInherited(w.cookie)
	ns.OnEnded(func(r flow.Record) { w.dp.hooks.Ended(w.id, r) })
	g.ns = ns
	g.inode = 0
	if err := w.flowLog.Follow(ns, reader); err != nil {
		g.ns = nil
		return errors.Join(err, ns.Close())
	}
	var st unix.Stat_t
	if unix.Stat(r.NetNS, &st) == nil {
		g.inode = st.Ino
	}
	w.followRewriting(g)
	return nil
}

// startHolderAndWatch starts two background tasks, which run while the first rules are written: it sends the namespace's
// socket to the holder, and it starts the watch. The caller must wait for the result before the container starts.
func (w *workload) startHolderAndWatch(g *nsHandle) *sync.WaitGroup {
	var tasks sync.WaitGroup
	sendToHolder := w.dp.holder.give(w.cookie, g.ns)
	tasks.Go(sendToHolder)
	tasks.Go(func() {
		// The rules are enforced even without a watch, and the sweep still detects changes.
		if err := w.tamper.Watch(g.ns); err != nil {
			w.log.Error("namespace not watched", "err", err)
		}
	})
	return &tasks
}

// release closes the namespace, or removes its rules.
func (w *workload) release(ctx context.Context, g *nsHandle) {
	if !errors.Is(context.Cause(ctx), errStopping) {
		defer g.backends.Remove()
	}
	remove := errors.Is(context.Cause(ctx), errRemoved)
	if remove {
		w.dp.records.markIncomplete(w.id, w.cookie)
	}
	if g.ns == nil && remove {
		// The namespace was never opened, or the adoption failed, but it may have the rules of a previous daemon.
		if err := w.open(context.WithoutCancel(ctx), g, nil); err == nil {
			_ = w.tamper.Watch(g.ns) // so that the canary table is removed too
		}
	}
	if g.ns == nil {
		return
	}
	for _, m := range w.monitors {
		m.Stop(remove)
	}
	var err error
	if remove {
		err = g.ns.Remove()
		w.dp.holder.drop(w.cookie)
	} else {
		w.dp.recordDigest(w, g.ns)
		err = g.ns.Close()
	}
	for _, m := range w.monitors {
		err = errors.Join(err, m.Close())
	}
	if err != nil {
		w.log.Warn("namespace not released", "err", err)
	}
}
