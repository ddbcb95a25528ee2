package unprotected

import (
	"context"
	"maps"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rereadEvery limits the load on the API server and the disk, because an alert can stay open for weeks.
const rereadEvery = time.Minute

// reads has what recent checks have read for their advice.
type reads struct {
	until       time.Time
	history     *api.ObjectHistory             // nil after any change
	controllers map[string]controllers         // by namespace
	managers    map[api.PolicyEdit]string      // empty after any change
	undos       map[string][]advice.Advice     // the results of checkedUndos, by services and undos; likewise
	replaced    map[api.PolicyEdit]*policy.Set // the results of replacedBy
	population  population                     // nil between two checks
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
		r.undos, r.replaced = map[string][]advice.Advice{}, map[api.PolicyEdit]*policy.Set{}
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

// replacedBy returns a set with the version that an edit has replaced.
func (w *Watcher) replacedBy(e api.PolicyEdit) *policy.Set {
	if w.reads.replaced[e] == nil {
		w.reads.replaced[e] = setOf(api.PolicyText{PolicyName: e.PolicyName}, e.Before)
	}
	return w.reads.replaced[e]
}

// controllersIn returns the controllers of a namespace.
func (w *Watcher) controllersIn(ctx context.Context, s *state.State, namespace string) controllers {
	w.reads.expire(w.env.Now())
	if read, isKnown := w.reads.controllers[namespace]; isKnown {
		return read
	}

	list, err := w.hooks.Controllers(ctx, namespace)
	if err != nil {
		w.env.Log.Warn("controllers not read, so no command restores their labels", "namespace", namespace, "err", err)
	}
	read := controllers{list, err == nil, map[string]identity.Labels{}}
	for _, pod := range s.View.In(namespace) {
		read.pods[pod.ID] = pod.Labels
	}
	w.reads.controllers[namespace] = read
	return read
}

// controllerOf finds the controller that has created a pod, by its name. Selectors can overlap, and a changed pod may match only
// that of another controller. It is read after the pod got its labels, because an earlier template does not show their origin.
func (w *Watcher) controllerOf(ctx context.Context, s *state.State, x *identity.Workload) (best state.Controller, found bool) {
	if labels, isKnown := w.reads.controllers[x.Namespace].pods[x.ID]; !isKnown || !maps.Equal(labels, x.Labels) {
		delete(w.reads.controllers, x.Namespace)
	}
	for _, c := range w.controllersIn(ctx, s, x.Namespace).list {
		isNamed := c.Kind == restart.ControllerKind(x.Labels) && strings.HasPrefix(x.Name, c.Name+"-")
		if isNamed && len(c.Name) > len(best.Name) {
			best, found = c, true
		}
	}
	return best, found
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
