package dataplane

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// storeDelay is how long workload changes are batched before they are stored.
const storeDelay = 50 * time.Millisecond

// unstored are the workload records that have yet to be stored.
type unstored struct {
	writing sync.Mutex // orders the writes to the store

	mu   sync.Mutex
	due  map[string]*store.Workload // by ID; nil deletes the record
	some chan struct{}              // size 1
}

func (u *unstored) put(id string, r *store.Workload) {
	u.mu.Lock()
	u.due[id] = r
	u.mu.Unlock()
	routine.Wake(u.some)
}

func (u *unstored) take() map[string]*store.Workload {
	u.mu.Lock()
	defer u.mu.Unlock()
	due := u.due
	u.due = map[string]*store.Workload{}
	return due
}

// giveBack queues the records that could not be stored again, unless a newer version is pending.
func (u *unstored) giveBack(due map[string]*store.Workload) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for id, r := range due {
		if _, newer := u.due[id]; !newer {
			u.due[id] = r
		}
	}
}

// keep writes the copy of a record now and the store shortly after. It fails only if both fail.
func (dp *Manager) keep(r store.Workload) error {
	r.Boot, r.Unstored = store.BootID(), false
	copied := dp.copies.Put(r)
	dp.unstored.put(r.ID, &r)
	if copied == nil {
		return nil
	}
	err := dp.storeDue()
	if err != nil {
		dp.unstored.put(r.ID, nil)
		err = errors.Join(err, copied)
	}
	return err
}

// forgetRecord deletes the copy and the stored record.
func (dp *Manager) forgetRecord(w *workload) {
	dp.copies.Remove(w.cookie)
	dp.unstored.put(w.id, nil)
}

// routineStore brings the store up to date until ctx ends, and then once more.
func (dp *Manager) routineStore(ctx context.Context) {
	defer dp.storeDue()
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-dp.unstored.some:
			if !routine.Sleep(ctx, storeDelay) { // containers come in bursts
				return
			}
		case <-again:
		}
		again = nil
		if dp.storeDue() != nil {
			again = time.After(sweepEvery)
		}
	}
}

// storeDue writes pending records in one transaction. On failure they stay pending.
func (dp *Manager) storeDue() error {
	dp.unstored.writing.Lock()
	defer dp.unstored.writing.Unlock()
	due := dp.unstored.take()
	if len(due) == 0 {
		return nil
	}
	err := dp.store.ChangeWorkloads(due)
	if err != nil {
		dp.unstored.giveBack(due)
	}
	dp.health.WarnIf("store", err != nil, "%v; workloads are remembered in %s until it can be written, changes of policies are refused", err, dp.copies)
	return err
}
