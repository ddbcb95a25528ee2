package attach

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
)

// Adopt applies rules to running containers that have none, regardless of the mode of their service.
func (h *Handler) Adopt(ctx context.Context, r api.AdoptRequest) ([]api.Unprotected, error) {
	if r.All == (len(r.Containers) > 0) { // both, or neither
		return nil, apirow.Errorf(api.BadRequest, "adopt: want containers, or all")
	}
	candidates, _ := h.findUnprotected(ctx) // it reports errors as a warning
	wanted, err := h.selectCandidates(candidates, r)
	if err != nil {
		return nil, err
	}
	out := []api.Unprotected{}
	var changes []api.AuditChange
	for i, err := range h.adoptAll(ctx, adoptionsOf(wanted)) {
		row := wanted[i].row
		if err != nil {
			row.Error = err.Error()
		}
		out = append(out, row)
		changes = append(changes, api.AuditChange{
			Name:   row.Namespace + "/" + row.Name,
			Before: "unprotected",
			After:  cmp.Or(row.Error, "protected"),
		})
	}
	h.audit.Record(ctx, "adopt", changes...)
	h.adoptHarmless(ctx)
	return out, nil
}

// selectCandidates returns the candidates that a request names. It fails if one of them cannot be adopted.
func (h *Handler) selectCandidates(candidates []candidate, r api.AdoptRequest) (selected []candidate, err error) {
	if r.All {
		return slices.DeleteFunc(candidates, func(cand candidate) bool { return cand.HostNetwork }), nil
	}
	for _, name := range r.Containers {
		i := slices.IndexFunc(candidates, func(cand candidate) bool { return cand.hasName(name) })
		switch {
		case i < 0 && h.dataplane.Find(name) != nil:
			return nil, apirow.Errorf(api.Conflict, "%s already has rules", name)
		case i < 0:
			return nil, apirow.Errorf(api.NotFound, "%s: no such unprotected container on this node; nothing was changed", name)
		case candidates[i].HostNetwork:
			return nil, apirow.Errorf(api.Conflict, "%s: %s; nothing was changed", name, hostnet.ErrHostNamespace)
		}
		selected = append(selected, candidates[i])
	}
	return selected, nil
}

// shortID is the minimum length of an ID prefix that identifies a container.
const shortID = 8

// hasName reports whether name is the container's namespace/name or a prefix of its ID.
func (cand *candidate) hasName(name string) bool {
	isIDPrefix := len(name) >= shortID && strings.HasPrefix(cand.ID, name)
	return isIDPrefix || name == cand.row.Namespace+"/"+cand.row.Name
}
