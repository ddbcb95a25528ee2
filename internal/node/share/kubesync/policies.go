package kubesync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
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

// queue queues changed policies, and marks them for the cache.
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
	k.mu.Lock()
	maps.Copy(k.policies, changed)
	if k.cancelSettle != nil {
		k.cancelSettle()
	}
	k.mu.Unlock()
	routine.Wake(k.changed)
}

// routinePolicies applies queued policies in batches until ctx ends.
func (k *API) routinePolicies(ctx context.Context) {
	again := time.NewTicker(refusedEvery)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-again.C:
			k.mu.Lock()
			refused := maps.Clone(k.refused)
			k.mu.Unlock()
			if len(refused) == 0 {
				continue
			}
			k.queue(refused)
		case <-k.changed:
		}
		k.applyQueued(ctx)
	}
}

// applyQueued applies all queued policies and Namespaces as one change.
func (k *API) applyQueued(ctx context.Context) {
	k.mu.Lock()
	list := k.policies
	k.policies = map[string]*live.Object{}
	k.applying = true
	k.mu.Unlock()
	p, err := k.desired.Mirror(func(p *desired.Plan) { k.plan(p, list) })
	if p != nil {
		k.history.record(p, list, k.now())
	}
	k.mu.Lock()
	k.applying = false
	k.notifyLocked()
	k.mu.Unlock()
	if p != nil {
		k.settle(ctx, p, list)
	}
	k.health.WarnIf("kubernetes policies", err != nil, "policies of the Kubernetes API are not active: %v", err)
}

// settle synchronizes the workloads and measures the delay. A new change ends the wait.
func (k *API) settle(ctx context.Context, p *desired.Plan, list map[string]*live.Object) {
	ctx, cancel := context.WithTimeout(ctx, apiSettle)
	defer cancel()
	k.mu.Lock()
	k.cancelSettle = cancel
	if len(k.policies) > 0 {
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
	for _, o := range list {
		if o != nil && !o.Seen.IsZero() {
			k.lag = time.Since(o.Seen)
			lags = append(lags, k.lag)
		}
	}
	k.desired.Mirrored(p, begin, synced, lags)
	k.log.Info("policies of the Kubernetes API applied", "count", synced, "took", time.Since(begin))
}

// plan writes changed policies into a plan.
func (k *API) plan(p *desired.Plan, list map[string]*live.Object) {
	previous := ofKubernetes(p)
	for _, key := range slices.Sorted(maps.Keys(list)) {
		o := list[key]
		namespace, isNamespace := strings.CutPrefix(key, string(live.Namespaces)+"/")
		switch {
		case isNamespace:
			k.planNamespace(p, namespace, o)
		case o == nil:
			k.planDeletion(p, key, previous[key])
		default:
			k.planUpdate(p, key, o, previous[key])
		}
	}
}

// planDeletion removes the policies of a deleted object from a plan, and forgets the object.
func (k *API) planDeletion(p *desired.Plan, key string, old []store.PolicyRef) {
	for _, ref := range old {
		delete(p.Wanted, ref)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.problems, key)
	delete(k.refused, key)
	delete(k.verdicts, key)
	delete(k.warned, key)
	delete(k.uids, key)
	k.lintWithinLocked(lintSoon) // it may have been an AddressGroup in use
}

// planUpdate replaces the policies of an object in a plan, and queues the result for an Event.
func (k *API) planUpdate(p *desired.Plan, key string, o *live.Object, old []store.PolicyRef) {
	unchanged := len(old) == 1 && state.SameText(p.Wanted[old[0]].Text, o.Policy)
	if unchanged && !k.isRefused(key) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.queueVerdictLocked(key, o)
		return
	}
	next, err := k.planOne(p, key, o, old)
	for _, ref := range old {
		if !slices.Contains(next, ref) {
			delete(p.Wanted, ref)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.noteLocked(key, err)
	k.queueVerdictLocked(key, o)
}

// planOne adds one object to the plan and returns its references.
func (k *API) planOne(p *desired.Plan, key string, o *live.Object, old []store.PolicyRef) ([]store.PolicyRef, error) {
	parsed, usable, problem := ReadPolicy(o)
	if !usable {
		return old, problem
	}
	ref := store.PolicyRefOf(&parsed)
	if existing, exists := p.Wanted[ref]; exists && existing.From != store.SourceKubernetes {
		k.mu.Lock()
		k.refused[key] = o
		k.mu.Unlock()
		return nil, errors.New(change.Overridden(ref, existing.From))
	}
	k.mu.Lock()
	delete(k.refused, key)
	k.mu.Unlock()
	if err := k.checkSignature(ref, o); err != nil {
		return old, fmt.Errorf("%s: %w", ref, err)
	}
	p.Wanted[ref] = desired.Policy{Policy: parsed, From: store.SourceKubernetes, Applied: p.At}
	return []store.PolicyRef{ref}, problem
}

// checkSignature verifies the signature of a policy, if the configuration requires that.
func (k *API) checkSignature(ref store.PolicyRef, o *live.Object) error {
	if !k.desired.Signing.Verifies() {
		return nil
	}
	_, err := k.desired.Signing.CheckPolicy(ref, []byte(o.Policy))
	return err
}

func (k *API) isRefused(key string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.refused[key] != nil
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

// ReadPolicy parses a policy. problem describes the parts that are not understood, and the consequence.
func ReadPolicy(o *live.Object) (p policy.Policy, usable bool, problem error) {
	p, problem, usable = policy.ParseClosed(strings.ToLower(o.Kind.One())+"/"+o.Key(), []byte(o.Policy))
	switch {
	case !usable:
		problem = fmt.Errorf("%w; it is not active", problem)
	case problem != nil:
		problem = fmt.Errorf("%w; the invalid parts allow nothing", problem)
	}
	return p, usable, problem
}

// ofKubernetes maps object keys to the references of policies from the API server.
func ofKubernetes(p *desired.Plan) map[string][]store.PolicyRef {
	out := map[string][]store.PolicyRef{}
	for ref, entry := range p.Wanted {
		if entry.From == store.SourceKubernetes {
			key := policyKey(ref)
			out[key] = append(out[key], ref)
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
