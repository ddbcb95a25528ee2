package attach

import (
	"fmt"
	"net"
	"os"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// A container whose runtime has not reported its labels may belong to a service that enforces. It starts isolated.
// Refusing it would be worse, because nothing restarts a container that fails at boot.

const (
	// anyRuntime names the expected source of the labels if a query failed, so that the container may belong to any runtime.
	anyRuntime = "the container runtime"
	// disownedAfter is how long all runtimes must deny knowing a container until it counts as having no labels.
	disownedAfter = 10 * time.Second
	// Limits of the pause between two queries.
	minLabelPause = 50 * time.Millisecond
	maxLabelPause = 2 * time.Second
)

// expectedSource returns the runtime that should know a container that none has reported, or "" if there is none.
func (h *Handler) expectedSource(req api.CNIRequest, queryErr error) string {
	_, podmanSocketErr := os.Stat(h.cfg.Podman)
	switch {
	case req.Args["K8S_POD_UID"] != "": // the API server identifies it
		return ""
	case len(req.Interfaces) == 0 && req.Network == "" && h.cfg.Podman != "": // the OCI hook
		return fromPodman
	case req.Args["K8S_POD_NAME"] != "" && req.Args["K8S_POD_NAMESPACE"] == "" && podmanSocketErr == nil: // Podman's CNI_ARGS
		return fromPodman
	case queryErr != nil:
		return anyRuntime
	}
	return ""
}

// add adds a workload to the dataplane. An unidentified one is isolated before its first rules are computed.
func (h *Handler) add(r store.Workload) (w dataplane.Workload, known bool, err error) {
	h.adding.Store(r.ID, true)
	defer func() {
		h.adding.Delete(r.ID)
		h.WorkloadChanged(r.ID)
	}()
	if former := h.dataplane.Lookup(r.ID); former != nil && former.Record().Cookie == r.Cookie {
		r.AwaitsLabels = former.Record().AwaitsLabels // the workload only gets another interface, so its isolation is unchanged
	} else if err := h.isolate(r); err != nil {
		return nil, false, err
	}
	return h.dataplane.Add(r)
}

// isolate isolates a workload if it awaits its labels, and otherwise ends its isolation.
func (h *Handler) isolate(r store.Workload) error {
	if r.AwaitsLabels == "" {
		h.desired.SetUnidentified(r.ID, nil)
		return nil
	}
	set, err := state.UnidentifiedSet(r.Namespace, r.AwaitsLabels)
	h.desired.SetUnidentified(r.ID, set)
	return err
}

// RestoreUnidentified keeps the unidentified workloads of the previous daemon isolated.
func (h *Handler) RestoreUnidentified() error {
	for _, w := range h.dataplane.Workloads() {
		if err := h.isolate(w.Record()); err != nil {
			return err
		}
		h.releaseWhenIdentified(w, api.CNIRequest{})
	}
	return nil
}

// releaseWhenIdentified ends the isolation of a workload, in the background, once its labels are applied or it ends.
func (h *Handler) releaseWhenIdentified(w dataplane.Workload, req api.CNIRequest) {
	source := w.Record().AwaitsLabels
	if source == "" {
		return
	}
	if source == fromPodman {
		h.warnUnidentified(w, h.dialPodman())
	}
	h.dataplane.Go(func() {
		defer h.health.Warn("labels "+w.ID(), "") // clears the warning of warnUnidentified
		found, ok := h.pollLabels(w, source)
		if !ok {
			return
		}
		h.dataplane.Update(w, "labels", func(r *store.Workload) bool {
			h.nameByRuntime(r, req, found)
			r.AwaitsLabels = ""
			return true
		})
		h.desired.SetUnidentified(w.ID(), nil)
		h.dataplane.Reconcile(w, "labels")
		h.log.Info("labels known", "workload", w.String(), "source", found.Source)
	})
}

// WorkloadChanged forgets the isolation of a workload that was removed.
func (h *Handler) WorkloadChanged(id string) {
	if _, adding := h.adding.Load(id); !adding && h.dataplane.Lookup(id) == nil {
		h.desired.SetUnidentified(id, nil)
	}
}

// pollLabels polls the runtimes until one knows the workload, or all have denied it for disownedAfter. It returns false
// if the workload ends first.
func (h *Handler) pollLabels(w dataplane.Workload, source string) (runtimes.Found, bool) {
	lastFailure := time.Now()
	for pause := minLabelPause; routine.Sleep(w.Context(), pause); pause = min(2*pause, maxLabelPause) {
		found, err := h.runtimes.LabelsOfStarted(w.Context(), w.ID())
		if found.Source == "" && err == nil && source == fromPodman {
			err = h.dialPodman() // an empty answer counts only if Podman is reachable
		}
		if err != nil {
			lastFailure = time.Now()
			h.warnUnidentified(w, err)
		} else if found.Source != "" || time.Since(lastFailure) > disownedAfter {
			return found, true
		}
	}
	return runtimes.Found{}, false
}

func (h *Handler) warnUnidentified(w dataplane.Workload, cause error) {
	if cause != nil {
		h.health.Warn("labels "+w.ID(),
			fmt.Sprintf("the labels of %s are not known, so it is isolated if any service of its namespace enforces: %v", w, cause))
	}
}

func (h *Handler) dialPodman() error {
	c, err := net.DialTimeout("unix", h.cfg.Podman, time.Second)
	if err != nil {
		return fmt.Errorf("%w; run systemctl enable --now podman.socket", err)
	}
	return c.Close()
}
