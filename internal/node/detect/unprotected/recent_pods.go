package unprotected

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// A weaker pod that returns is no loss, but an edit may happen while it is absent. The record of a service whose pods differ
// therefore has the labels of its recent pods. Applying the current policies to them shows what edits have given or taken,
// even if no daemon has seen those.

// maxPodBytes limits the labels of all recent pods in a record.
const maxPodBytes = 16 << 10

// podRecord is the last known protection of the pods with the same labels.
type podRecord struct {
	controllerRecord
	Controller string          `json:"controller,omitempty"`
	Labels     identity.Labels `json:"labels,omitempty"`
	Account    string          `json:"account,omitempty"`
}

// podRecordOf omits the ordinal of a pod unless its protection depends on that, so that replicas share a record.
func podRecordOf(s *state.State, sub subject, x *identity.Workload) podRecord {
	p := podRecord{Controller: controllerName(x), Labels: maps.Clone(x.Labels), Account: x.ServiceAccount.String()}
	p.Parts = protectionOf(s, sub, []*identity.Workload{x}).active()
	delete(p.Labels, "statefulset.kubernetes.io/pod-name")
	delete(p.Labels, "apps.kubernetes.io/pod-index")
	if p.activeIn(s, sub, x) != p.Parts {
		p.Labels = x.Labels
	}
	return p
}

// activeIn returns the parts that such a pod has in a state. x is a running pod of the service.
func (p podRecord) activeIn(s *state.State, sub subject, x *identity.Workload) parts {
	pod := *x
	pod.Labels, pod.ServiceAccount = p.Labels, identity.AccountNamed(p.Account)
	return protectionOf(s, sub, []*identity.Workload{&pod}).active()
}

// isRolledOut reports whether a rollout has replaced such pods by others with the same protection, so that they do not return.
func (p podRecord) isRolledOut(running []podRecord) bool {
	hasTemplate := func(other podRecord) bool { return templateOf(other.Labels) == templateOf(p.Labels) }
	isSuccessor := func(other podRecord) bool { return other.Controller == p.Controller && other.Parts == p.Parts }
	return !slices.ContainsFunc(running, hasTemplate) && slices.ContainsFunc(running, isSuccessor)
}

func (p podRecord) hasLabelsOf(other podRecord) bool {
	return p.Controller == other.Controller && p.Account == other.Account && maps.Equal(p.Labels, other.Labels)
}

func (p podRecord) equal(other podRecord) bool {
	return p.hasLabelsOf(other) && p.controllerRecord.equal(other.controllerRecord)
}

// updatedPods returns the recent pods for the record of a service that lacks nothing. It returns nil unless the record has
// controllers.
func (r record) updatedPods(s *state.State, sub subject, workloads []*identity.Workload, now time.Time) []podRecord {
	if len(r.Controllers) == 0 {
		return nil
	}

	// A list that begins during an absence would lack the absent pods.
	hasEnded := func(c controllerRecord) bool { return !c.Ended.IsZero() }
	if len(r.Pods) == 0 && slices.ContainsFunc(slices.Collect(maps.Values(r.Controllers)), hasEnded) {
		return nil
	}

	var running []podRecord
	for _, x := range workloads {
		if p := podRecordOf(s, sub, x); !slices.ContainsFunc(running, p.hasLabelsOf) {
			running = append(running, p)
		}
	}
	pods := slices.Clone(running)
	for _, p := range r.Pods {
		p.Ended = cmp.Or(p.Ended, now.UTC())
		mayReturn := !p.isExpired(now) && !p.isRolledOut(running)
		if mayReturn && !slices.ContainsFunc(running, p.hasLabelsOf) {
			pods = append(pods, p)
		}
	}
	return limitedPods(pods)
}

// limitedPods returns nil beyond the limit, because some of the pods cannot stand for all.
func limitedPods(pods []podRecord) []podRecord {
	size := 0
	for _, p := range pods {
		size += len(labels.Set(p.Labels).String()) + len(p.Account) + 1
	}
	if size > maxPodBytes {
		return nil
	}
	return pods
}

// inexcusable returns the parts whose lack the return of a weaker pod does not explain: those that an edit has taken from any
// recent pod, and those that all of them would have now. x is a running pod of the service.
func (r record) inexcusable(s *state.State, sub subject, x *identity.Workload, now time.Time) parts {
	if len(r.Pods) == 0 {
		return 0
	}

	var taken parts
	common := r.Parts
	for _, p := range r.Pods {
		active := p.activeIn(s, sub, x)
		if p.isExpired(now) { // a reported loss stays one
			taken |= p.Parts &^ active & r.Missing
		} else {
			taken, common = taken|p.Parts&^active, common&active
		}
	}
	return taken | common
}
