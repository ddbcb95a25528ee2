package exposure

import (
	"errors"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
)

// withoutGone returns the input with a directory, and without the edges of the services that are gone. Nothing then
// explains the rules that name those.
func withoutGone(in *Input) *Input {
	next := *in
	if next.Services == nil {
		next.Services = directory.OfView(in.State.View)
	}
	hasGoneEnd := func(e flow.Edge) bool {
		return next.Services.IsGone(e.Client.Service) || next.Services.IsGone(e.Server.Service)
	}
	if slices.ContainsFunc(in.Edges, hasGoneEnd) {
		next.Edges = slices.DeleteFunc(slices.Clone(in.Edges), hasGoneEnd)
	}
	return &next
}

// selectServices determines the services that form pairs, and those among them that a request selects.
func (s *survey) selectServices(r api.ExposureRequest) error {
	named := map[identity.Service]bool{}
	for _, name := range r.Services {
		m, err := s.Services.Find(name)
		if e := new(directory.Error); errors.As(err, &e) && e.Ambiguous {
			return resolve.Error(err)
		}
		for _, e := range m.Services { // an unknown name selects nothing, because it may just have ended
			named[e.Service] = true
		}
		s.notes = append(s.notes, m.Notes()...)
	}

	for _, e := range s.Services.All() {
		// A mode may name a service that never comes, so such a service counts only on request.
		if e.Life == directory.Gone || (e.OnlyNamed && !named[e.Service]) || !s.include(e) {
			continue
		}
		if named[e.Service] || (len(r.Services) == 0 && (r.Namespace == "" || s.Services.Contains(r.Namespace, e.Service))) {
			s.selected[e.Service] = true
		}
		if !s.OnlySelected || e.Service.Namespace == r.Namespace {
			s.services = append(s.services, e.Service)
		}
	}
	return nil
}

// include adds a party for a service that has not run. It returns false for one on the host's network, which has none.
func (s *survey) include(e *directory.Entry) bool {
	if len(s.universe.Of(e.Service)) > 0 {
		return true
	}
	if e.Life != directory.Announced {
		return false
	}
	w := s.Services.Workloads(e.Service)[0]
	if !w.HostNetwork {
		s.universe.Include(w)
	}
	return !w.HostNetwork
}
