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

const podNameLabel = "statefulset.kubernetes.io/pod-name"

// podRecord is the last known protection of the pods with the same labels.
type podRecord struct {
	controllerRecord
	Controller string          `json:"controller,omitempty"`
	Labels     identity.Labels `json:"labels,omitempty"`
	Account    string          `json:"account,omitempty"`
}

func podRecordOf(s *state.State, sub subject, x *identity.Workload) podRecord {
	p := podRecord{Controller: controllerName(x), Labels: x.Labels, Account: x.ServiceAccount.String()}
	p.Parts = protectionOf(s, sub, []*identity.Workload{x}).active()
	return p
}

// activeIn returns the parts that such a pod has in a state. x is a running pod of the service.
func (p podRecord) activeIn(s *state.State, sub subject, x *identity.Workload) parts {
	pod := *x
	pod.Labels, pod.ServiceAccount = p.Labels, identity.AccountNamed(p.Account)
	return protectionOf(s, sub, []*identity.Workload{&pod}).active()
}

// isRolledOut reports whether a rollout has replaced such pods, so that they do not return. The successor has the same name in
// a StatefulSet, and the same protection elsewhere.
func (p podRecord) isRolledOut(recent, running []podRecord) bool {
	hasTemplate := func(other podRecord) bool { return templateOf(other.Labels) == templateOf(p.Labels) }
	if slices.ContainsFunc(running, hasTemplate) {
		return false
	}
	if p.Labels[podNameLabel] == "" {
		return slices.ContainsFunc(running, func(other podRecord) bool { return other.Controller == p.Controller && other.Parts == p.Parts })
	}

	// Roles can move between names, so all pods of the template need their successors.
	return !slices.ContainsFunc(recent, func(old podRecord) bool {
		hasName := func(other podRecord) bool { return other.Labels[podNameLabel] == old.Labels[podNameLabel] }
		return hasTemplate(old) && !slices.ContainsFunc(running, hasName)
	})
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
		mayReturn := !p.isExpired(now) && !p.isRolledOut(r.Pods, running)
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

// inexcusable returns the parts whose lack the return of a weaker pod does not explain: those that an edit has taken from a
// recent pod of a running controller, and those that all recent pods would have now. A reported loss stays one.
func (r record) inexcusable(s *state.State, sub subject, workloads []*identity.Workload, now time.Time) parts {
	if len(r.Pods) == 0 {
		return 0
	}

	var taken parts
	common := r.Parts
	for _, p := range r.Pods {
		active := p.activeIn(s, sub, workloads[0])
		if !p.isExpired(now) {
			common &= active
		}

		lacking := p.Parts &^ active
		isRunning := slices.ContainsFunc(workloads, func(x *identity.Workload) bool { return controllerName(x) == p.Controller })
		if p.isExpired(now) || !isRunning {
			lacking &= r.Missing
		}
		taken |= lacking
	}
	return taken | common
}
