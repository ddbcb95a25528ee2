package dataplane

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// storeDelay is how long workload changes are batched before they are stored.
const storeDelay = 50 * time.Millisecond

// records persists the records of workloads. It writes each record immediately as a copy beside the daemon's socket, and
// shortly afterward to the store.
type records struct {
	store  *store.Store
	copies store.WorkloadCopies
	health *health.Status

	writing sync.Mutex // orders the writes to the store

	mu     sync.Mutex
	due    map[string]*store.Workload // not stored yet, by ID; nil deletes the record
	queued chan struct{}              // size 1

	incomplete map[uint64]string // IDs by cookie; see [store.WorkloadCopies.SetIncomplete]
}

func newRecords(e env.Env) *records {
	return &records{
		store:  e.Store,
		copies: store.CopiesBeside(e.Config.Socket),
		health: e.Health,
		due:    map[string]*store.Workload{},
		queued: make(chan struct{}, 1),

		incomplete: map[uint64]string{},
	}
}

func (rs *records) put(id string, r *store.Workload) {
	rs.mu.Lock()
	rs.due[id] = r
	rs.mu.Unlock()
	routine.Wake(rs.queued)
}

func (rs *records) take() map[string]*store.Workload {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	due := rs.due
	rs.due = map[string]*store.Workload{}
	return due
}

// giveBack queues the records that could not be stored again, unless a newer version is pending.
func (rs *records) giveBack(due map[string]*store.Workload) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for id, r := range due {
		if _, newer := rs.due[id]; !newer {
			rs.due[id] = r
		}
	}
}

// keep writes the copy of a record now and the store shortly after. It fails only if both fail.
func (rs *records) keep(r store.Workload) error {
	r.Boot = store.BootID()
	r.Unstored = false
	copyErr := rs.copies.Put(r)
	rs.put(r.ID, &r)
	if copyErr == nil {
		return nil
	}
	err := rs.storeDue()
	if err != nil {
		rs.put(r.ID, nil) // a later write must not store a record for which keep has failed
		err = errors.Join(err, copyErr)
	}
	return err
}

// forget deletes the copy and the stored record.
func (rs *records) forget(id string, cookie uint64) {
	rs.copies.Remove(cookie)
	rs.put(id, nil)
}

// routineStore brings the store up to date until ctx ends, and then once more.
func (rs *records) routineStore(ctx context.Context) {
	defer rs.storeDue()
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-rs.queued:
			if !routine.Sleep(ctx, storeDelay) { // containers come in bursts
				return
			}
		case <-again:
		}
		again = nil
		if err := rs.storeDue(); err != nil {
			again = time.After(sweepEvery)
		}
	}
}

// storeDue writes pending records in one transaction. On failure they stay pending.
func (rs *records) storeDue() error {
	rs.writing.Lock()
	defer rs.writing.Unlock()
	due := rs.take()
	if len(due) == 0 {
		return nil
	}
	err := rs.store.ChangeWorkloads(due)
	if err != nil {
		rs.giveBack(due)
	} else {
		rs.unmarkDeleted(due)
	}
	rs.health.WarnIf("store", err != nil,
		"%v; workloads are remembered in %s until it can be written, changes of policies are refused", err, rs.copies)
	return err
}

// markIncomplete must precede a record that announces new tables, and the removal of a workload's tables.
func (rs *records) markIncomplete(id string, cookie uint64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.incomplete[cookie] = id
	rs.copies.SetIncomplete(cookie, true)
}

// markComplete is called when a namespace has all tables of its record.
func (rs *records) markComplete(cookie uint64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if _, marked := rs.incomplete[cookie]; marked {
		delete(rs.incomplete, cookie)
		rs.copies.SetIncomplete(cookie, false)
	}
}

// unmarkDeleted removes the marks of the workloads that a write has deleted from the store.
func (rs *records) unmarkDeleted(written map[string]*store.Workload) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for cookie, id := range rs.incomplete {
		r, found := written[id]
		isGone := found && (r == nil || r.Cookie != cookie)
		if isGone && rs.due[id] == nil {
			delete(rs.incomplete, cookie)
			rs.copies.SetIncomplete(cookie, false)
		}
	}
}
