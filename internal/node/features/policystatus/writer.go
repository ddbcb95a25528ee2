// Package policystatus writes the status of the native policy kinds in the Kubernetes API: conditions, the number of
// nodes on which a policy is active, and the counts of shadows. Only the elected daemon writes.
//
// An unchanged status is not written again, so one Lease shows when all of them were last confirmed. The API server
// sends each write to every node, so other counts of nodes alone are no change.
package policystatus

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/protection"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/shadow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

const (
	// A round queries all nodes. After a change, the delay between rounds doubles from minDelay to maxDelay.
	minDelay = 2 * time.Second
	maxDelay = 30 * time.Second
	// writeEvery limits the rate of writes, each of which the API server sends to every node.
	writeEvery = 200 * time.Millisecond
	// maxWrites limits the writes of a round, so that a new policy does not wait for a long backlog.
	maxWrites = 50
	// countsEvery is the shortest interval between writes that change only the counts of a shadow.
	countsEvery = 30 * time.Second
)

// Writer keeps the status of policies current. Only Run uses its state.
type Writer struct {
	log        *slog.Logger
	now        func() time.Time
	protection *protection.Survey
	desired    *desired.State
	shadows    *shadow.Tracker
	kubernetes *kubesync.API

	written map[live.Reference]time.Time // when a write was last attempted, for existing objects
}

// New creates the Writer.
func New(e env.Env, desired *desired.State, protection *protection.Survey, shadows *shadow.Tracker, kubernetes *kubesync.API) *Writer {
	return &Writer{
		log:        e.Log,
		now:        e.Now,
		protection: protection,
		desired:    desired,
		shadows:    shadows,
		kubernetes: kubernetes,
	}
}

// Run writes statuses while this daemon is elected, until ctx ends.
func (w *Writer) Run(ctx context.Context) error {
	if w.kubernetes == nil {
		return nil
	}
	var seen *desired.Snapshot
	var last time.Time
	delay := minDelay
	for routine.Wait(ctx, aligned.Tick(time.Second)) {
		if !w.kubernetes.Leading() || !w.kubernetes.Synced() {
			seen = nil
			w.written = nil
			continue
		}
		objects, ok := w.kubernetes.NativeObjects()
		state := w.desired.Snapshot()
		changed := seen == nil || seen.Policies != state.Policies || seen.Modes != state.Modes
		if changed || slices.ContainsFunc(objects, w.isNew) {
			delay = minDelay
		}
		if !ok || len(objects) == 0 || time.Since(last) < delay {
			continue
		}
		delay = min(2*delay, maxDelay)
		backlog := w.round(ctx, objects)
		if backlog {
			delay = minDelay
		}
		seen = state
		last = time.Now()
	}
	return nil
}

// isNew reports whether an object lacks a status and no attempt was made to write one. This detects invalid objects, which
// need a status although they do not change the desired state.
func (w *Writer) isNew(o kubesync.NativeObject) bool {
	return o.Status.ObservedGeneration != o.Generation && w.written[o.Reference].IsZero()
}

// update is a status that differs from the stored one.
type update struct {
	object *kubesync.NativeObject
	status live.PolicyStatus
}

// round writes the statuses that have changed and reports whether more are waiting.
func (w *Writer) round(ctx context.Context, objects []kubesync.NativeObject) (backlog bool) {
	counts, err := w.shadows.Collect(ctx, api.AllNodes)
	if err != nil {
		w.log.Warn("policy status not written", "err", err)
		return false
	}
	table, _ := w.protection.All(ctx)
	f := newFacts(counts, table, w.now())
	f.lease = w.leaseName()
	updates := w.updates(objects, f)
	current := len(updates) <= maxWrites
	for _, u := range updates[:min(len(updates), maxWrites)] {
		w.written[u.object.Reference] = w.now()
		err := w.kubernetes.WriteStatus(ctx, u.object, u.status)
		if err != nil && !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
			current = false
			w.log.Debug("policy status not written", "policy", live.Key(u.object.Namespace, u.object.Name), "err", err)
		}
		if !routine.Sleep(ctx, writeEvery) || !w.kubernetes.Leading() {
			return false
		}
	}
	if current {
		if err := w.confirm(ctx, f.now); err != nil {
			w.log.Debug("policy statuses not confirmed", "lease", f.lease, "err", err)
		}
	}
	return len(updates) > maxWrites
}

// updates lists the statuses to write: first those of changed policies, then those that have waited longest. It also
// removes deleted objects from w.written.
func (w *Writer) updates(objects []kubesync.NativeObject, f *facts) []update {
	written := map[live.Reference]time.Time{}
	var out []update
	for i := range objects {
		o := &objects[i]
		written[o.Reference] = w.written[o.Reference]
		stored := o.Status
		status := f.statusWith(o, stored.ActiveNodes, stored.Nodes)
		if stored.Shadow != nil && status.Shadow != nil && f.now.Sub(written[o.Reference]) < countsEvery {
			stored.Shadow = status.Shadow // new counts alone do not justify a write yet
		}
		if !equality.Semantic.DeepEqual(status, stored) {
			out = append(out, update{o, f.status(o)})
		}
	}
	w.written = written
	// lag is 1 if the status describes an earlier version of the object.
	lag := func(u update) int64 { return min(u.object.Generation-u.object.Status.ObservedGeneration, 1) }
	slices.SortFunc(out, func(a, b update) int {
		return cmp.Or(cmp.Compare(lag(b), lag(a)), written[a.object.Reference].Compare(written[b.object.Reference]))
	})
	return out
}
