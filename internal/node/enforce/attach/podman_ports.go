package attach

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// portPauses are the delays before each query for the published ports of a container that Podman is starting.
var portPauses = []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second, 5 * time.Second, 20 * time.Second, time.Minute}

// awaitPodmanPorts records the published ports of a container in the background. Podman's hook is not told of them, and
// Podman answers no query about a container until it has started.
func (h *Handler) awaitPodmanPorts(w dataplane.Workload) {
	h.dataplane.Go(func() {
		for _, pause := range portPauses {
			if !routine.Sleep(w.Context(), pause) || h.readPodmanPorts(w.Context(), w) {
				return
			}
		}
	})
}

// readPodmanPorts reports whether Podman has described a workload.
func (h *Handler) readPodmanPorts(ctx context.Context, w dataplane.Workload) bool {
	c, runs, err := h.runtimes.PodmanContainer(ctx, w.ID())
	if err != nil || !runs {
		return false
	}
	h.dataplane.Update(w, "Podman", func(r *store.Workload) bool {
		before := r.Published
		describeByEngine(r, c)
		return !slices.Equal(r.Published, before)
	})
	return true
}

// restorePodmanPorts reads the ports of the containers that an earlier release has stored without them.
func (h *Handler) restorePodmanPorts(ctx context.Context) error {
	for _, w := range h.dataplane.Workloads() {
		r := w.Record()
		if ctx.Err() == nil && r.Engine == "" && r.Namespace == policy.DefaultNamespace && len(r.RuntimeLabels) > 0 && len(r.Published) == 0 {
			h.readPodmanPorts(ctx, w)
		}
	}
	<-ctx.Done()
	return nil
}
