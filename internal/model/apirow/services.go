package apirow

import (
	"cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

// Services converts the services of a directory. If namespace is not empty, it omits those that no name with that
// namespace can stand for, and that have no display name.
func Services(d *directory.Directory, namespace string) []api.Service {
	out := []api.Service{}
	for _, e := range d.All() {
		if namespace != "" && e.Service.Namespace != namespace && e.Project == "" && len(e.Sharers) == 0 {
			continue
		}
		row := api.Service{
			Name:        e.Service.String(),
			DisplayName: DisplayName(e),
			Project:     e.Project,
			Life:        string(e.Life),
			OnlyNamed:   e.OnlyNamed,
			Job:         e.Job,
			Resolver:    e.Resolver,
			HostNetwork: e.HostNetwork,
			Application: e.Application,
			Workloads:   e.Workloads,
			Fronts:      e.Fronts,
			OtherNames:  e.OtherNames,
			Sharers:     e.Sharers,
		}
		if e.Life == directory.BetweenRuns && d.View() != nil {
			if r := d.View().Remembered(e.Service); r != nil {
				row.Labels, row.ServiceAccount = r.Labels, r.ServiceAccount.String()
			}
		}
		out = append(out, row)
	}
	return out
}

// DisplayName returns the display name of a service, or "" if that is its stored name or e is nil.
func DisplayName(e *directory.Entry) string {
	if e == nil || e.Display == e.Service.String() {
		return ""
	}
	return e.Display
}

// IfOther returns a display name, or "" if it equals the stored name.
func IfOther(display, stored string) string {
	if display == stored {
		return ""
	}
	return display
}

// Directory is the inverse of [Services].
func Directory(rows []api.Service) *directory.Directory {
	entries := make([]directory.Entry, 0, len(rows))
	for _, row := range rows {
		if s, err := identity.ParseService(row.Name); err == nil {
			entries = append(entries, directory.Entry{
				Service:     s,
				Display:     cmp.Or(row.DisplayName, row.Name),
				Project:     row.Project,
				Life:        directory.Life(row.Life),
				OnlyNamed:   row.OnlyNamed,
				Job:         row.Job,
				Resolver:    row.Resolver,
				HostNetwork: row.HostNetwork,
				Application: row.Application,
				Workloads:   row.Workloads,
				Fronts:      row.Fronts,
				OtherNames:  row.OtherNames,
				Sharers:     row.Sharers,
			})
		}
	}
	return directory.New(entries)
}

// DirectoryOfModes returns the directory that a list of modes implies. It has no aliases but applications.
func DirectoryOfModes(modes []api.ServiceMode) *directory.Directory {
	entries := make([]directory.Entry, 0, len(modes))
	for _, m := range modes {
		s, err := identity.ParseService(m.Service)
		if err != nil { // the row of all services
			continue
		}

		e := directory.Entry{Service: s, Display: m.DisplayName, Project: m.Project, Life: directory.Life(m.Life), Application: m.Application}
		switch {
		case e.Life != "": // daemons before v0.7.0 do not report it
		case m.Workloads > 0:
			e.Life = directory.Running
		case m.Project == "" && len(m.Isolated) == 0 && m.Source == api.ModeFromService:
			e.Life = directory.Announced
		default:
			e.Life = directory.BetweenRuns
		}
		e.OnlyNamed = e.Life == directory.Announced
		entries = append(entries, e)
	}
	return directory.New(entries)
}
