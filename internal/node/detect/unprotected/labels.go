package unprotected

import (
	"context"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
)

// A label of a pod comes from its template, or a program sets it afterwards, as an operator does with a role. After a loss the
// two look the same, so the templates are read while the service is protected.

const (
	// maxLabelBytes limits the labels of a record, because the ledger drops large records, and others once it is full.
	maxLabelBytes = 1024
	// templateWait limits the time in which one check begins to read templates. The next check continues.
	templateWait = time.Second
)

// labeling is the part of a record that describes the labels of its pods. It is zero outside Kubernetes.
type labeling struct {
	Labels  identity.Labels `json:"labels,omitempty"`  // that the pods had in common; nil if they are too long
	Varying []string        `json:"varying,omitempty"` // the keys in which they differed
	Owners  []string        `json:"owners,omitempty"`  // their Deployments and StatefulSets, as far as the pods show them
	Origin  origin          `json:"origin,omitzero"`
}

// origin is what the API server has shown about the Deployments and StatefulSets of a service.
type origin struct {
	IsRead      bool     `json:"read,omitempty"`        // since the other fields of the labeling have changed
	Controllers []string `json:"controllers,omitempty"` // as KIND/NAME; empty if a pod had none, or beyond the limit
	Assigned    []string `json:"assigned,omitempty"`    // the keys in which the pods differed from their templates
}

// hasTemplate reports whether a pod has a kind of controller that the daemon may read.
func hasTemplate(x *identity.Workload) bool {
	kind := restart.ControllerKind(x.Labels)
	return kind == "deployment" || kind == "statefulset"
}

func nameOf(c state.Controller) string { return c.Kind + "/" + c.Name }

// relabeled returns the labeling of some pods. roles are the keys in which recent ones have differed.
func (l labeling) relabeled(workloads []*identity.Workload, roles []string) labeling {
	next := labeling{Labels: maps.Clone(workloads[0].Labels), Varying: roles}
	for _, x := range workloads[1:] {
		next.Varying = ordered.Union(next.Varying, differingKeys(workloads[0].Labels, x.Labels))
	}
	maps.DeleteFunc(next.Labels, func(key, _ string) bool { return next.isPerPod(key) })

	if len(labels.Set(next.Labels).String())+keyBytes(next.Varying) > maxLabelBytes {
		next = labeling{}
	}
	for _, x := range workloads {
		if hasTemplate(x) {
			next.Owners = ordered.Union(next.Owners, []string{restart.ControllerKind(x.Labels) + "/" + controllerName(x)})
		}
		if keyBytes(next.Owners) > maxLabelBytes {
			return labeling{}
		}
	}
	if slices.Equal(next.Owners, l.Owners) {
		next.Origin = l.Origin
		next.Origin.IsRead = l.Origin.IsRead && next.equal(l)
	}
	return next
}

// differsIn returns a function that reports whether two sets of labels differ in a key. An empty value differs from none.
func differsIn(a, b func(key string) (value string, exists bool)) func(key string) bool {
	return func(key string) bool {
		x, isInA := a(key)
		y, isInB := b(key)
		return isInA != isInB || x != y
	}
}

// differingKeys returns the keys in which two sets of labels differ, without those that a controller generates.
func differingKeys(a, b identity.Labels) (keys []string) {
	differs := differsIn(labels.Set(a).Lookup, labels.Set(b).Lookup)
	for key := range labels.Merge(labels.Set(a), labels.Set(b)) {
		if differs(key) && !naming.PerWorkload[key] {
			keys = append(keys, key)
		}
	}
	return keys
}

func keyBytes(keys []string) (n int) {
	for _, key := range keys {
		n += len(key) + 1
	}
	return n
}

func (l labeling) equal(other labeling) bool {
	return maps.Equal(l.Labels, other.Labels) && slices.Equal(l.Varying, other.Varying) && slices.Equal(l.Owners, other.Owners)
}

// isPerPod reports whether pods get a label individually, so that no value of it is right for all.
func (l labeling) isPerPod(key string) bool {
	return naming.PerWorkload[key] || slices.Contains(l.Varying, key) || slices.Contains(l.Origin.Assigned, key)
}

// knows reports whether the template of a controller was read for these labels.
func (l labeling) knows(c state.Controller) bool {
	return l.Origin.IsRead && l.isOwnedBy(c)
}

func (l labeling) isOwnedBy(c state.Controller) bool {
	return slices.Contains(l.Origin.Controllers, nameOf(c))
}

// labeled returns a pod with the recorded labels instead of its own, if there are any. One that has a group keeps its own.
func (r record) labeled(x *identity.Workload) *identity.Workload {
	then := *x
	if len(r.Labels) > 0 && len(r.groupsOf(x)) == 0 {
		then.Labels = identity.Labels(labels.Merge(labels.Set(x.Labels), labels.Set(r.Labels)))
		maps.DeleteFunc(then.Labels, func(key, _ string) bool {
			_, had := r.Labels[key]
			return !had && !naming.PerWorkload[key] && !slices.Contains(r.Varying, key)
		})
	}
	return &then
}

// readOrigins reads the controllers of the protected services whose labels or owners have changed. A template says
// nothing about the recorded labels once a pod has lost one.
func (w *Watcher) readOrigins(ctx context.Context, s *state.State, running members) {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	began := w.env.Now()
	for sub, workloads := range running {
		r := w.records[sub]
		isRelabeled := func(x *identity.Workload) bool {
			return !labels.SelectorFromSet(labels.Set(r.Labels)).Matches(labels.Set(x.Labels))
		}
		if r.Origin.IsRead || len(r.Owners) == 0 || slices.ContainsFunc(workloads, isRelabeled) {
			continue
		}
		if ctx.Err() != nil || w.env.Now().Sub(began) > templateWait {
			return
		}
		if r.Origin = w.originOf(ctx, s, r.Labels, workloads); r.Origin.IsRead {
			w.put(sub, r)
		}
	}
}

// originOf compares the common labels of some pods with their templates. The result is zero if it cannot read those.
func (w *Watcher) originOf(ctx context.Context, s *state.State, common identity.Labels, workloads []*identity.Workload) origin {
	o := origin{IsRead: true}
	for _, x := range workloads {
		if !hasTemplate(x) {
			continue
		}
		c, found := w.controllerOf(ctx, s, x)
		if !found {
			return origin{IsRead: w.controllersIn(ctx, s, x.Namespace).isRead}
		}
		o.Controllers = ordered.Union(o.Controllers, []string{nameOf(c)})
		if len(common) > 0 {
			o.Assigned = ordered.Union(o.Assigned, differingKeys(common, c.Labels))
		}
	}
	if keyBytes(o.Controllers)+keyBytes(o.Assigned) > maxLabelBytes {
		return origin{IsRead: true}
	}
	return o
}

// isDeleted reports whether all controllers of a service are gone.
func (w *Watcher) isDeleted(ctx context.Context, s *state.State, sub subject) bool {
	r := w.records[sub]
	if len(r.Origin.Controllers) == 0 {
		return false
	}
	read := w.controllersIn(ctx, s, sub.Namespace)
	return read.isRead && !slices.ContainsFunc(read.list, r.isOwnedBy)
}
