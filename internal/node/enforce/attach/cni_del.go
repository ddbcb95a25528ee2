package attach

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
)

// stillRuns reports whether the process that owns a container's namespace still exists. nerdctl sends one DEL before it
// stops a container, which may take ten seconds, and another afterwards.
func (h *Handler) stillRuns(id string) bool {
	w := h.dataplane.Lookup(id)
	if w == nil || !strings.HasPrefix(w.Record().NetNS, "/proc/") {
		return false
	}
	cookie, err := netns.Cookie(w.Record().NetNS)
	return err == nil && cookie == w.Record().Cookie
}

// isAttached reports whether a container has a workload. One that was left by an earlier run of the container does not
// count; stillRuns can tell that only for a namespace that is named by its process.
func (h *Handler) isAttached(id string) bool {
	w := h.dataplane.Lookup(id)
	return w != nil && (!strings.HasPrefix(w.Record().NetNS, "/proc/") || h.stillRuns(id))
}

// cniCheck compares the rules in the kernel with the desired ones.
func (h *Handler) cniCheck(ctx context.Context, req api.CNIRequest) error {
	w := h.dataplane.Lookup(req.ContainerID)
	if w == nil {
		return apirow.Errorf(api.NotFound, "container %s: not known; add it again", req.ContainerID)
	}
	cookie, err := netns.Cookie(req.NetNS)
	if err != nil {
		return apirow.Errorf(api.NotFound, "workload %s: %w", w, err)
	}
	if cookie != w.Record().Cookie {
		return apirow.Errorf(api.Conflict, "workload %s: %s is another namespace than the one that was added", w, req.NetNS)
	}
	if req.IfName != "" && !w.HasInterface(req.IfName) {
		return apirow.Errorf(api.NotFound, "workload %s: interface %s was never added", w, req.IfName)
	}
	var drift *firewall.Drift
	err = h.dataplane.Verify(ctx, w)
	if err == nil {
		return nil
	}
	rulesAreWrong := errors.As(err, &drift) || (ctx.Err() == nil && !w.Active().Valid)
	if rulesAreWrong {
		return apirow.Errorf(api.Conflict, "workload %s: %w", w, err)
	}
	return apirow.Errorf(api.Internal, "workload %s: %w", w, err) // its last rules may well be active
}

// cniGC removes the attachments to network that are not in valid.
func (h *Handler) cniGC(ctx context.Context, network string, valid []api.CNIAttachment) {
	keep := map[api.CNIAttachment]bool{}
	for _, a := range valid {
		keep[a] = true
	}
	var gone []api.CNIAttachment
	for _, w := range h.dataplane.Workloads() {
		for _, ifc := range w.Record().Interfaces {
			a := api.CNIAttachment{ContainerID: w.ID(), IfName: ifc.Name}
			if ifc.Network == network && !keep[a] {
				gone = append(gone, a)
			}
		}
	}
	slices.SortFunc(gone, func(a, b api.CNIAttachment) int {
		return cmp.Or(strings.Compare(a.ContainerID, b.ContainerID), strings.Compare(a.IfName, b.IfName))
	})
	for _, a := range gone {
		h.dataplane.Remove(ctx, a.ContainerID, a.IfName, "GC")
	}
}
