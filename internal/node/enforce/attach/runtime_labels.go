package attach

import (
	"cmp"
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// identify adds labels from the runtime if neither the request nor the inventory has any. source is the runtime that
// knows the container, if one was asked. late means that none does yet.
func (h *Handler) identify(ctx context.Context, req api.CNIRequest, record *store.Workload) (source string, late bool) {
	pod := resolve.PodKey(record.Namespace, record.Name)
	hasObject := h.hooks.AwaitPod(ctx, pod, req.Args["K8S_POD_UID"])
	if hasObject || len(record.Labels) > 0 || h.hooks.InInventory(pod) {
		return "", false
	}
	former := h.dataplane.Lookup(record.ID)
	// A known container is getting another interface or was restarted. Reuse its labels, which a runtime never changes.
	if former != nil {
		old := former.Record()
		record.RuntimeLabels, record.Image = old.RuntimeLabels, old.Image
		if len(old.RuntimeLabels) > 0 {
			record.Namespace = old.Namespace
			record.Name = old.Name
			record.Published = old.Published
			return "store", false
		}
	}
	found, err := h.runtimes.Labels(ctx, record.ID)
	if err != nil {
		h.log.Warn("labels not known yet", "workload", record.Namespace+"/"+record.Name, "err", err)
	}
	if found.Source == "" {
		record.AwaitsLabels = h.expectedSource(req, err)
		return "", true
	}
	h.nameByRuntime(record, req, found)
	return found.Source, false
}

// nameByRuntime copies labels and names from the runtime to a record. Names from CNI_ARGS take precedence.
func (h *Handler) nameByRuntime(record *store.Workload, req api.CNIRequest, found runtimes.Found) {
	record.RuntimeLabels = found.Labels
	record.Namespace = cmp.Or(req.Args["K8S_POD_NAMESPACE"], found.Namespace, record.Namespace)
	record.Name = cmp.Or(req.Args["K8S_POD_NAME"], found.Name, record.Name)
	record.Image = store.ImageCheck{Done: true}
	switch former := h.dataplane.Lookup(record.ID); {
	case found.Source == "store" && former != nil:
		record.Image = former.Record().Image
	case found.Source != "store" && found.Name != "":
		h.labelContainer(record, found)
	}
}

// awaitLabels polls the runtimes in the background for the labels of a workload.
func (h *Handler) awaitLabels(w dataplane.Workload, req api.CNIRequest) {
	h.dataplane.Go(func() {
		found, ok := h.runtimes.Await(w.Context(), w.ID())
		if !ok {
			return
		}
		h.dataplane.Update(w, "labels", func(r *store.Workload) bool {
			h.nameByRuntime(r, req, found)
			return true
		})
		h.log.Info("labels known", "workload", w.String(), "source", found.Source)
	})
}
