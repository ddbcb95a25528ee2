package unprotected

import (
	"context"
	"maps"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// rereadEvery limits the load on the API server and the disk, because an alert can stay open for weeks.
const rereadEvery = time.Minute

// reads has what recent checks have read for their advice.
type reads struct {
	until       time.Time
	history     *api.ObjectHistory        // nil after any change
	controllers map[string]controllers    // by namespace
	managers    map[api.PolicyEdit]string // empty after any change
	untried     map[string]bool           // the results of enforcesUntried, by services and undos; likewise
}

// controllers are those of a namespace.
type controllers struct {
	list   []state.Controller
	isRead bool
	pods   map[string]identity.Labels // before the list was read, by ID
}

func (r *reads) expire(now time.Time) {
	if !now.Before(r.until) {
		*r = reads{until: now.Add(rereadEvery), controllers: map[string]controllers{}, managers: map[api.PolicyEdit]string{}}
		r.untried = map[string]bool{}
	}
}

func (w *Watcher) objectHistory(ctx context.Context) api.ObjectHistory {
	w.reads.expire(w.env.Now())
	if w.reads.history == nil {
		h := w.hooks.Changes(ctx)
		w.reads.history = &h
	}
	return *w.reads.history
}

// controllersNear returns the controllers in the namespace of a pod. They are read after the pod got its labels, because an
// earlier template does not show where those come from.
func (l relabeler) controllersNear(ctx context.Context, x *identity.Workload) (_ []state.Controller, isRead bool) {
	l.reads.expire(l.env.Now())
	read := l.reads.controllers[x.Namespace]
	if labels, isKnown := read.pods[x.ID]; isKnown && maps.Equal(labels, x.Labels) {
		return read.list, read.isRead
	}

	list, err := l.hooks.Controllers(ctx, x.Namespace)
	if err != nil {
		l.env.Log.Warn("controllers not read, so no command restores their labels", "namespace", x.Namespace, "err", err)
	}
	read = controllers{list, err == nil, map[string]identity.Labels{x.ID: x.Labels}}
	for _, pod := range l.state.View.In(x.Namespace) {
		read.pods[pod.ID] = pod.Labels
	}
	l.reads.controllers[x.Namespace] = read
	return read.list, read.isRead
}

// managerOf returns the tool for whose sake undo would refuse to revert the edit of a policy, or "". current is its text.
func (w *Watcher) managerOf(ctx context.Context, e api.PolicyEdit, current string) string {
	w.reads.expire(w.env.Now())
	if tool, isRead := w.reads.managers[e]; isRead {
		return tool
	}

	undo := gitops.Edit{Before: &gitops.Object{}}
	_ = yaml.Unmarshal([]byte(current), undo.Before) // the daemon has parsed both
	_ = yaml.Unmarshal([]byte(e.Before), &undo.After)
	if live, err := w.hooks.WithManagers(ctx, undo.Before); err == nil {
		undo.Before = live
	} else {
		w.env.Log.Warn("policy not read, so only its labels and annotations show its manager", "policy", e.PolicyName, "err", err)
	}
	w.reads.managers[e] = undo.Manager()
	return w.reads.managers[e]
}
