package unprotected

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// rereadEvery limits the load on the API server and the disk, because an alert can stay open for weeks.
const rereadEvery = time.Minute

// reads has what recent checks have read for their advice.
type reads struct {
	until       time.Time
	history     *api.ObjectHistory            // nil after any change
	controllers map[string][]state.Controller // by namespace
}

func (r *reads) expire(now time.Time) {
	if !now.Before(r.until) {
		*r = reads{until: now.Add(rereadEvery), controllers: map[string][]state.Controller{}}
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

func (w *Watcher) controllersIn(ctx context.Context, namespace string) []state.Controller {
	w.reads.expire(w.env.Now())
	if _, isRead := w.reads.controllers[namespace]; !isRead {
		list, err := w.hooks.Controllers(ctx, namespace)
		if err != nil {
			w.env.Log.Warn("controllers not read, so no command restores their labels", "namespace", namespace, "err", err)
		}
		w.reads.controllers[namespace] = list
	}
	return w.reads.controllers[namespace]
}
