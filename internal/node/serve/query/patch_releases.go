package query

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// assumeReleases returns the workloads whose quarantines end if a request decides its alert. It removes those quarantines
// from the state, because they are no obstacle to the calls that the request allows.
func (q *Service) assumeReleases(source *patch.Source, r *api.PatchRequest) []api.QuarantinedWorkload {
	if r.Alert == "" || r.Folder != nil { // an alert stays open until the files are applied
		return nil
	}
	releases := q.Alerting.Releases(api.AlertMark{ID: r.Alert, Servers: r.Subjects})
	if len(releases) == 0 {
		return nil
	}

	s := *source.State
	isOfAlert := func(o state.QuarantineOrder) bool { return o.Alert == r.Alert }
	s.Ordered = s.Ordered.Next(slices.DeleteFunc(slices.Clone(s.Ordered.List()), isOfAlert))
	for id := range source.State.Quarantines {
		w := s.View.Workload(id)
		if w != nil && slices.ContainsFunc(releases, func(x api.QuarantinedWorkload) bool { return x.Name == state.RulesKey(w) }) {
			s.Quarantines = s.Quarantines.With(id, nil)
		}
	}
	source.State = &s
	return releases
}

// finishPatch returns a patch with the quarantines that its decisions end. expected is the result of
// [Service.assumeReleases].
func (q *Service) finishPatch(b *patch.Builder, r *api.PatchRequest, expected []api.QuarantinedWorkload) (api.Patch, error) {
	p, err := b.Finish()
	if d := change.DecisionsOf(r, &p); d.Alert != nil && r.Folder == nil {
		p.Releases = q.Alerting.Releases(*d.Alert)
	}
	if len(expected) > 0 && len(p.Releases) == 0 && !r.Deny {
		p.Obstacles = append(p.Obstacles, "the alert stays open, and so does the quarantine of "+q.Alerting.NamesOf(expected))
	}
	return p, err
}

// endsQuarantine reports whether some decisions, which may be nil, acknowledge an alert that has a quarantine.
func (q *Service) endsQuarantine(d *api.Decisions) bool {
	acknowledges := d != nil && d.Alert != nil && d.Alert.Ack
	return acknowledges && len(q.Alerting.Releases(*d.Alert)) > 0
}
