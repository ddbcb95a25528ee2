package attach

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Limits of the pause between two queries for an image that its engine has not described.
const (
	minImagePause = 250 * time.Millisecond
	maxImagePause = time.Minute
)

// followImage requests the check of a new workload's image if that is pending, and updates the warnings that it may change.
func (h *Handler) followImage(w dataplane.Workload) {
	if h.needsImageCheck(w.Record()) {
		routine.Wake(h.imageWake)
	}
	if w.Record().Namespace == h.cfg.Namespace {
		h.warnImageNames()
	}
}

func (h *Handler) needsImageCheck(r store.Workload) bool {
	isOld := !r.Image.Done && r.Namespace == h.cfg.Namespace && len(r.RuntimeLabels) > 0
	return r.Image.Pending || isOld
}

// routineImages compares containers with their images until ctx ends: those that an earlier release has identified, and
// those that started while their engine did not describe the image.
func (h *Handler) routineImages(ctx context.Context) error {
	for pause := minImagePause; ; pause = min(2*pause, maxImagePause) {
		var retry <-chan time.Time
		if !h.checkImages(ctx) {
			retry = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-h.imageWake:
			pause = minImagePause
		case <-retry:
		}
	}
}

// checkImages reports whether no check is left.
func (h *Handler) checkImages(ctx context.Context) (done bool) {
	done = true
	var undescribed []string
	for _, w := range h.dataplane.Workloads() {
		if !h.needsImageCheck(w.Record()) {
			continue
		}
		found, err := h.runtimes.Inspect(ctx, w.ID())
		dockerIsDown := found.Source == "" && w.Record().Engine == fromDocker
		if err != nil || found.ImagePending || dockerIsDown {
			done = false
			if found.ImagePending {
				undescribed = append(undescribed, w.String())
			}
			continue
		}

		h.dataplane.Update(w, "labels", func(r *store.Workload) bool {
			fromImage := len(found.IgnoredLabels) > 0 || found.Labels[naming.InheritedLabel] != ""
			switch {
			case !h.needsImageCheck(*r):
				return false
			case fromImage && r.Image.Pending:
				h.labelContainer(r, found)
			case fromImage:
				h.labelRunning(r, found)
			default:
				h.confirmLabels(r, found)
			}
			return true
		})
	}

	h.warnImageNames()
	h.health.WarnIf("images", len(undescribed) > 0,
		"the engine does not describe the image of %s, so labels of the image may name its service", count.List(undescribed, desired.MaxReported))
	return done
}

// warnImageNames says how to end each exception for the labels of an image.
func (h *Handler) warnImageNames() {
	services := h.imageNames.unmoved()
	for _, w := range h.dataplane.Workloads() {
		if r := w.Record(); len(r.Image.Kept) > 0 {
			services[h.serviceOf(r.Namespace, r.Name, r.RuntimeLabels)] = r.Image.Kept
		}
	}

	var moves []string
	for service, labels := range services {
		if h.index.Remembered(service) != nil { // a forgotten one needs no name
			moves = append(moves, directory.DisplayName(h.index.View(), service)+" ("+labelFlags(labels)+")")
		}
	}
	slices.Sort(moves)
	h.health.WarnIf("image labels", len(moves) > 0, "labels of an image still identify containers of these services, and other containers "+
		"of that image may get their permissions; end any that only borrows the image, remove the labels from the image, "+
		"and set them where the service is started: %s",
		count.List(moves, desired.MaxReported))
}

// labelFlags returns the flags with which an engine sets labels.
func labelFlags(labels identity.Labels) string {
	var flags []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		flags = append(flags, "--label "+quote.Shell(key+"="+labels[key]))
	}
	return strings.Join(flags, " ")
}
