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
	Labels  identity.Labels `json:"labels,omitempty"`
	Account string          `json:"account,omitempty"`
}

func (p podRecord) hasLabelsOf(other podRecord) bool {
	return p.Account == other.Account && maps.Equal(p.Labels, other.Labels)
}

func (p podRecord) equal(other podRecord) bool {
	return p.hasLabelsOf(other) && p.controllerRecord.equal(other.controllerRecord)
}

// updatedPods returns the recent pods for the record of a service that lacks nothing. It returns nil unless the record has
// controllers.
func (r record) updatedPods(s *state.State, sub subject, workloads []*identity.Workload, now time.Time) (pods []podRecord) {
	if len(r.Controllers) == 0 {
		return nil
	}

	for _, p := range r.Pods {
		p.Ended = cmp.Or(p.Ended, now.UTC())
		if !p.isExpired(now) {
			pods = append(pods, p)
		}
	}
	for _, x := range workloads {
		p := podRecord{Labels: x.Labels, Account: x.ServiceAccount.String()}
		p.Parts = protectionOf(s, sub, []*identity.Workload{x}).active()
		if i := slices.IndexFunc(pods, p.hasLabelsOf); i >= 0 {
			pods[i] = p
		} else {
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
		if p.isExpired(now) {
			continue
		}
		pod := *x
		pod.Labels, pod.ServiceAccount = p.Labels, identity.AccountNamed(p.Account)
		active := protectionOf(s, sub, []*identity.Workload{&pod}).active()
		taken, common = taken|p.Parts&^active, common&active
	}
	return taken | common
}
