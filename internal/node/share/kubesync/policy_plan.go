package kubesync

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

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

// planOne adds one object to the plan, and records whether another source has its name. It returns the references that the
// object has afterward: old if the new version is unusable, so that the previous one stays active.
func (k *API) planOne(p *desired.Plan, key string, o *live.Object, old []store.PolicyRef) ([]store.PolicyRef, error) {
	parsed, usable, problem := ReadPolicy(o)
	if !usable {
		return old, problem
	}
	ref := store.PolicyRefOf(&parsed)
	previous := p.Wanted[ref]
	policytext.KeepModeIfInvalid(&parsed, &previous.Policy)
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
