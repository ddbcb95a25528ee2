package attach

import (
	"context"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach/nri"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// A pod counts as having run open if the runtime created a container in it without waiting for its rules. The time at
// which a container started would miss some, because the runtime records it when the process is already sending.

// containerBefore returns when the first container of a pod was created, if that was before a time.
func (h *Handler) containerBefore(ctx context.Context, id string, before time.Time) (created time.Time, found bool) {
	listed, _ := h.nri.lookup(id)
	created, err := h.runtimes.FirstContainer(ctx, id) // NRI omits those that have ended, such as init containers
	if err != nil && ctx.Err() == nil {
		h.log.Warn("cannot determine whether a pod ran without rules", "workload", id, "err", err)
	}
	if created.IsZero() {
		created = listed.Since
	}
	return created, !created.IsZero() && created.Before(before)
}

// wasHeld reports whether a pod that existed before the NRI connection had no container until then.
func (h *Handler) wasHeld(ctx context.Context, id string) bool {
	if !h.nri.awaitsContainers(id) {
		return false
	}
	_, ran := h.containerBefore(ctx, id, h.nri.connectedAt())
	return !ran
}

// alertIfMissed raises an alert if a pod that an event has attached had a container before the connection.
func (h *Handler) alertIfMissed(ctx context.Context, job *podAttachment, connected time.Time) {
	cand := candidateOf(job.pod)
	var ran bool
	cand.Since, ran = h.containerBefore(ctx, cand.ID, connected)
	installed := func() time.Time { return h.installedAt(ctx) }
	if ran && h.startedAfterInstallation(cand.Container, installed) && !job.alerted.Swap(true) {
		cand.row.Reason = h.whyMissed(cand.Container)
		h.alertUnchained(cand)
	}
}

// alertIfOvertaken raises an alert if the runtime stopped waiting for an attachment and went on with the pod. The search
// for unprotected containers does not find such a pod, because the attachment continues.
func (h *Handler) alertIfOvertaken(ctx context.Context, job *podAttachment) {
	if !routine.Wait(ctx, job.done) || job.err != nil {
		return
	}
	cand := candidateOf(job.pod)
	var ran bool
	cand.Since, ran = h.containerBefore(ctx, cand.ID, job.ended)
	if ran && !job.alerted.Swap(true) {
		cand.row.Reason = notCalled(cand.Source) + ", and the daemon did not answer through NRI in time"
		h.alertUnchained(cand)
	}
}

// alertLetThrough raises an alert for a pod that the failure policy allowed to start.
func (h *Handler) alertLetThrough(pod nri.Pod, cause error) {
	if h.hooks.UnderSwitch(h.now()) {
		return
	}
	a := h.missingRulesAlert(h.identityOf(candidateOf(pod)))
	a.Reason = fmt.Sprintf("%s/%s started without rules at %s: %v", pod.Namespace, pod.Name, h.now().UTC().Format(time.RFC3339), cause)
	a.Advice = "set failurePolicy to closed, or find out why the daemon was late"
	h.alerts.Send(a)
}

func candidateOf(pod nri.Pod) *candidate {
	return &candidate{Container: pod.Container, row: api.Unprotected{Namespace: pod.Namespace, Name: pod.Name}}
}
