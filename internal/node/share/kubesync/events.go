package kubesync

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A policy that is not active as written gets an Event. All nodes find the same problem, so each waits a random time,
// and the API server keeps the Event of the first.

// reportJitter is the period over which nodes spread their writes.
const reportJitter = 5 * time.Second

// verdict is the result to report for a policy.
type verdict struct {
	object  *live.Object
	problem string
	due     time.Time
}

// queueVerdictLocked queues the result for a policy.
func (k *API) queueVerdictLocked(key string, o *live.Object) {
	k.uids[key] = o.UID
	k.lintWithinLocked(lintSoon)
	problem := k.problems[key]
	delete(k.verdicts, key)
	if problem == "" {
		delete(k.warned, key)
	} else if k.warned[key] != problem {
		k.verdicts[key] = verdict{object: o, problem: problem, due: time.Now().Add(rand.N(reportJitter))}
	}
}

// routineReport writes verdicts until ctx ends.
func (k *API) routineReport(ctx context.Context) {
	k.posted.load(k.store)
	wasLeading := false
	for routine.Wait(ctx, aligned.Tick(time.Second)) {
		for _, key := range k.dueVerdicts() {
			if ctx.Err() == nil {
				k.writeVerdict(key)
			}
		}
		leading := k.Leading()
		if leading && !wasLeading {
			k.reportFindingsAgain()
		}
		wasLeading = leading
		k.lint(ctx)
		k.posted.save(k.store)
		k.source.CheckRights(ctx)
	}
}

// dueVerdicts returns the keys of the verdicts whose delay has passed.
func (k *API) dueVerdicts() (due []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, v := range k.verdicts {
		if time.Now().After(v.due) {
			due = append(due, key)
		}
	}
	return due
}

// writeVerdict writes one result and schedules a retry if that fails.
func (k *API) writeVerdict(key string) {
	k.mu.Lock()
	v, still := k.verdicts[key]
	delete(k.verdicts, key)
	k.mu.Unlock()
	if !still {
		return
	}
	o := v.object
	ref := live.Reference{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, UID: o.UID}
	err := k.warnOnce(ref, "PolicyNotAsWritten", v.problem)
	if err != nil && !apierrors.IsNotFound(err) { // a deleted object needs no Event
		k.mu.Lock()
		if _, newer := k.verdicts[key]; !newer {
			v.due = time.Now().Add(time.Minute)
			k.verdicts[key] = v
		}
		k.mu.Unlock()
		return
	}
	k.mu.Lock()
	k.warned[key] = v.problem
	k.mu.Unlock()
}

// Send records a denied connection as an Event on the local pods involved.
func (k *API) Send(a alert.Alert) error {
	if k == nil || a.Kind != alert.DeniedBy || a.Verdict != policy.Deny {
		return nil
	}
	for _, pod := range []string{a.Client.Workload, a.Server.Workload} {
		uid, here := k.localPod(pod)
		if namespace, name, ok := strings.Cut(pod, "/"); ok && here {
			visible, _ := a.SeenFrom(namespace)
			ref := live.Reference{Kind: live.Pods, Namespace: namespace, Name: name, UID: uid}
			k.recorder.Warn(ref, "ConnectionDenied", visible.Reason)
		}
	}
	return nil
}
