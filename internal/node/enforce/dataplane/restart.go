package dataplane

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// shutdownState has the state that the previous daemon stored at its shutdown, and collects that of this daemon.
type shutdownState struct {
	untouched bool      // nothing has written to the node's nftables since then; set before any goroutine starts
	released  bool      // an administrator has removed the rules since then; set before any goroutine starts
	heartbeat time.Time // the last one of the previous daemon; set before any goroutine starts

	mu           sync.Mutex
	former, next store.Shutdown
}

// take returns and removes the digest of the rules of a workload. It is empty if the rules must be read.
func (l *shutdownState) take(cookie uint64) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	rules := l.former.Rules[cookie]
	delete(l.former.Rules, cookie)
	return string(rules)
}

// readShutdownState opens the guards of the node, and loads the state of the previous shutdown before any rule is changed.
func (dp *Manager) readShutdownState() (err error) {
	if dp.hostGuards, err = dp.holder.openGuards(); err != nil {
		return err
	}
	if dp.left.former, err = dp.store.TakeLeft(); err != nil {
		dp.log.Warn("verifying the rules and connections of every workload", "err", err)
	}
	if !store.SameBoot(dp.left.former.Boot) {
		dp.left.former = store.Shutdown{}
	}
	dp.left.released = dp.records.copies.TakeReleased()
	if dp.left.released {
		dp.log.Warn("applying the rules again that bulkheadd release removed")
	}
	dp.left.untouched = dp.hostGuards.Untouched(dp.left.former.Node)
	return nil
}

// recordDigest records the digest of a namespace whose rules stay.
func (dp *Manager) recordDigest(w *workload, ns *firewall.Namespace) {
	digest := ns.Left()
	if digest == "" {
		w.log.Debug("stopped with revoked connections still open")
		return
	}
	dp.left.mu.Lock()
	defer dp.left.mu.Unlock()
	dp.left.next.Rules[w.cookie] = []byte(digest)
}

// writeShutdownState closes the guards and stores the state. Call it after the goroutines of all workloads have ended.
func (dp *Manager) writeShutdownState() {
	dp.leaveNames()
	dp.left.mu.Lock()
	defer dp.left.mu.Unlock()
	dp.left.next.Boot = store.BootID()
	err := dp.hostGuards.Close()
	if err != nil {
		dp.log.Warn("guards not released", "err", err)
	}
	if dp.left.next.Node, err = firewall.Generation(); err == nil {
		err = dp.store.PutLeft(dp.left.next)
	}
	if err != nil {
		dp.log.Warn("the next start verifies every workload's rules and connections", "err", err)
	}
}

// adoptWait limits how long the start waits for workloads. A late one keeps its old rules and retries.
const adoptWait = time.Minute

// Restore loads the stored workloads into the index. All are known before Start changes any rules, so that no peer is
// removed temporarily.
func (dp *Manager) Restore() error {
	learned, err := dp.store.Names()
	left, leftErr := dp.records.copies.TakeNames()
	if err = errors.Join(err, leftErr, dp.monitoring.lookups.Restore()); err != nil {
		dp.log.Error("names learned from DNS answers lost", "err", err)
	}
	var gone []string
	var restored []*workload
	for _, r := range dp.keptWorkloads() {
		if dp.lost {
			continue // without the policies, the rules must stay as the kernel has them
		}
		cookie, err := netns.Cookie(r.NetNS)
		if err != nil || cookie != r.Cookie || !store.SameBoot(r.Boot) {
			dp.log.Info("workload ended", "workload", r.Namespace+"/"+r.Name, "reason", "its namespace is gone")
			gone = append(gone, r.ID)
			dp.ended(r)
			dp.records.copies.Remove(r.Cookie)
			dp.records.copies.SetIncomplete(r.Cookie, false)
			continue
		}
		if r.Unstored {
			r.Unstored = false
			if err := dp.records.keep(r); err != nil {
				dp.log.Error("workload not stored", "workload", r.Namespace+"/"+r.Name, "err", err)
			}
		}
		w := dp.prepare(dp.recheck(r))
		w.adopted = true
		w.interrupted = dp.records.copies.Incomplete(w.cookie)
		if w.interrupted {
			dp.records.markIncomplete(w.id, w.cookie)
		}
		w.names.Restore(learned[w.id], left[w.id])
		w.held.Resume(dp.held.startState, dp.held.stored[w.id])
		restored = append(restored, w)
	}
	dp.held.startState = nil
	if err := dp.store.DeleteWorkloads(gone...); err != nil {
		dp.log.Error("workloads not forgotten", "err", err)
	}
	for _, w := range restored {
		dp.announce(w)
	}
	return dp.host.RefreshAddrs()
}

// Start starts the restored workloads and waits until their rules are up to date.
func (dp *Manager) Start(ctx context.Context) {
	restored := dp.all()
	dp.host.ReadLinks()
	dp.syncSharedAddresses()
	for _, w := range restored {
		dp.runWorkload(w)
	}
	wait, cancel := context.WithTimeout(ctx, adoptWait)
	defer cancel()
	if synced := dp.SyncOwnRules(wait, "start"); synced < len(restored) {
		dp.log.Warn("workloads not adopted yet", "count", len(restored)-synced)
	}
}

// TakeOverNode replaces the node-level rules of the previous daemon. Call it when all existing workloads are known.
func (dp *Manager) TakeOverNode() {
	dp.backends.Restored()
	dp.sweepGuards()
}

// keptWorkloads returns the workloads of the previous daemon. A copy takes precedence over the stored record, because
// it is never older.
func (dp *Manager) keptWorkloads() []store.Workload {
	records, err := dp.store.Workloads()
	if err != nil {
		dp.log.Error("stored workloads lost", "err", err)
	}
	copies, err := dp.records.copies.List()
	if err != nil {
		dp.log.Error("copies of workloads not read", "err", err)
	}
	for i, r := range records {
		if c, ok := copies[r.ID]; ok && !sameRecord(c, r) {
			c.Unstored = true
			records[i] = c
		}
		delete(copies, r.ID)
	}
	for _, c := range copies {
		c.Unstored = true
		records = append(records, c)
	}
	return records
}

func sameRecord(a, b store.Workload) bool {
	a.Unstored = false
	b.Unstored = false
	x, _ := json.Marshal(a)
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}

// ended handles a workload that ended while no daemon was running. It adds the workload to the index and withdraws it at
// once, so that the index remembers it as the last owner of its addresses.
func (dp *Manager) ended(r store.Workload) {
	listed, _ := dp.hooks.Listed(resolve.PodKey(r.Namespace, r.Name))
	w := (&workload{dp: dp, record: r}).identity(listed, false)
	dp.index.Upsert(w)
	dp.index.Withdraw(w.ID, identity.SourceCNI)
}

// recheck updates stored interfaces from the kernel, since a host end may have been renamed or recreated. It prefers
// the host ifindex, because the container can replace its own end.
func (dp *Manager) recheck(r store.Workload) store.Workload {
	ns, err := netns.Open(r.NetNS)
	if err != nil {
		return r
	}
	defer ns.Close()
	for i, ifc := range r.Interfaces {
		if name, err := hostnet.InterfaceName(ifc.HostIndex); ifc.HostIndex != 0 && err == nil {
			r.Interfaces[i].Host = name
			continue
		}
		now, err := hostnet.Interfaces(ns, requestOf(ifc))
		if err != nil {
			dp.log.Warn("interface not found", "workload", r.Namespace+"/"+r.Name, "interface", ifc.Name, "err", err)
			continue
		}
		r.Interfaces[i].Host = now[0].Host
		r.Interfaces[i].HostIndex = now[0].HostIndex
	}
	return r
}

// requestOf converts an interface to the form of a CNI request.
func requestOf(i store.Interface) []api.CNIInterface {
	addrs := make([]string, 0, len(i.Addrs))
	for _, a := range i.Addrs {
		addrs = append(addrs, a.String())
	}
	return []api.CNIInterface{{Name: i.Name, Host: i.Host, Addrs: addrs}}
}
