package kubesync

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// refusedEvery is the interval at which policies that conflict with another source are retried.
	refusedEvery = 10 * time.Second
	// apiSettle limits how long the rollout of a policy is measured.
	apiSettle = 10 * time.Second
)

// queue is like enqueue, and also schedules the changed policies to be written to the cache. A nil object is a deletion.
func (k *API) queue(changed map[string]*live.Object) {
	k.mu.Lock()
	for key, o := range changed {
		if o != nil {
			k.unstored[key] = o.Data
		} else {
			k.unstored[key] = nil
			delete(k.native, key)
		}
	}
	k.mu.Unlock()
	k.enqueue(changed)
}

// enqueue passes policies and Namespaces to routinePolicies.
func (k *API) enqueue(changed map[string]*live.Object) {
	k.followQuarantines(changed)
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, o := range changed {
		k.commits.note(key, o, k.policies[key])
		k.policies[key] = o
	}
	if k.cancelSettle != nil {
		k.cancelSettle()
	}
	routine.Wake(k.changed)
}

// routinePolicies applies queued policies in batches until ctx ends.
func (k *API) routinePolicies(ctx context.Context) {
	retry := time.NewTicker(refusedEvery)
	defer retry.Stop()
	var due <-chan time.Time // nil unless the commit of a controller waits
	for {
		select {
		case <-ctx.Done():
			return
		case <-retry.C:
			k.mu.Lock()
			refused := maps.Clone(k.refused)
			k.mu.Unlock()
			if len(refused) == 0 {
				continue
			}
			k.queue(refused)
		case <-k.changed:
		case <-due:
		}

		due = nil
		if next := k.applyQueued(ctx); !next.IsZero() {
			due = time.After(time.Until(next))
		}
	}
}

// takeBatch removes the policies and Namespaces that are due from the queue.
func (k *API) takeBatch() batch {
	k.mu.Lock()
	defer k.mu.Unlock()
	select {
	case <-k.changed: // this batch covers it
	default:
	}
	b := k.commits.take(k.policies, time.Now(), k.losesPart)
	k.applying = len(b.objects) > 0
	return b
}

// applyQueued applies the queued policies and Namespaces that are due as one change. It returns when more are due, or zero.
func (k *API) applyQueued(ctx context.Context) (next time.Time) {
	b := k.takeBatch()
	list := b.objects
	if len(list) == 0 && !b.next.IsZero() {
		return b.next
	}
	if b.waited {
		k.objectHistory.endChange()
	}
	p, err := k.desired.Mirror(func(p *desired.Plan) { k.plan(p, list) })
	if p != nil {
		k.objectHistory.record(p, list, k.now())
	}
	k.mu.Lock()
	k.applying = false
	k.notifyLocked()
	k.mu.Unlock()
	if p != nil {
		k.settle(ctx, p, b)
	}
	k.health.WarnIf("kubernetes policies", err != nil, "policies of the Kubernetes API are not active: %v", err)
	return b.next
}

// settle synchronizes the workloads and measures the delay. The next change ends the wait.
func (k *API) settle(ctx context.Context, p *desired.Plan, b batch) {
	ctx, cancel := context.WithDeadline(ctx, cmp.Or(b.next, time.Now().Add(apiSettle)))
	defer cancel()
	k.mu.Lock()
	k.cancelSettle = cancel
	if len(k.changed) > 0 { // a new change has already arrived
		cancel()
	}
	k.mu.Unlock()
	begin := time.Now()
	synced := k.dataplane.Sync(ctx, store.SourceKubernetes)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cancelSettle = nil
	if ctx.Err() != nil {
		return
	}
	var lags []time.Duration
	for _, o := range b.objects {
		if o != nil && !o.Seen.IsZero() {
			k.lag = time.Since(o.Seen)
			lags = append(lags, k.lag)
		}
	}
	k.desired.Mirrored(p, begin, synced, lags)
	k.log.Info("policies of the Kubernetes API applied", "count", synced, "took", time.Since(begin))
}

// Overridden returns the valid policies that are not active because another source has one with the same name.
func (k *API) Overridden() map[store.PolicyRef]policy.Policy {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	objects := slices.Collect(maps.Values(k.refused))
	k.mu.Unlock()
	out := map[store.PolicyRef]policy.Policy{}
	for _, o := range objects {
		parsed, ok, _ := ReadPolicy(o)
		ref := store.PolicyRefOf(&parsed)
		if ok && k.checkSignature(ref, o) == nil {
			out[ref] = parsed
		}
	}
	return out
}

// policyKey returns the objectKey of a policy.
func policyKey(ref store.PolicyRef) string { return objectKey(kindOf(ref), ref.Namespace, ref.Name) }

// kindOf returns the API resource of a policy.
func kindOf(ref store.PolicyRef) live.Kind {
	for _, k := range live.Kinds() {
		if k.One() == ref.Kind {
			return k
		}
	}
	return live.NetworkPolicies
}

// knownPolicies lists the keys of all known policies of a kind.
func (k *API) knownPolicies(kind live.Kind) []string {
	var out []string
	for ref, entry := range k.desired.Snapshot().Policies.ByRef {
		if entry.From == store.SourceKubernetes && ref.Kind == kind.One() {
			out = append(out, policyKey(ref))
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, list := range []map[string]*live.Object{k.policies, k.refused} {
		for key, o := range list {
			if o != nil && o.Kind == kind {
				out = append(out, key)
			}
		}
	}
	for key, o := range k.native { // includes objects that are too invalid to be active
		if o.Kind == kind {
			out = append(out, key)
		}
	}
	return out
}

// restorePolicies adds the cached policies to byRef.
func (k *API) restorePolicies(byRef map[store.PolicyRef]desired.Policy, list []*live.Object) {
	for _, o := range list {
		parsed, ok, problem := ReadPolicy(o)
		if ref := store.PolicyRefOf(&parsed); ok && byRef[ref].From == "" {
			byRef[ref] = desired.Policy{Policy: parsed, From: store.SourceKubernetes, Applied: k.now()}
		}
		k.noteLocked(objectKey(o.Kind, o.Namespace, o.Name), problem)
	}
}
