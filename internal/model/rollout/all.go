package rollout

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// systemNamespace has the DNS server and other parts of Kubernetes. A wrong policy there affects every application, so
// a run covers it only if it is named.
const systemNamespace = "kube-system"

// SelectAll makes a run cover all namespaces.
func (o *Options) SelectAll() {
	o.All = true
	o.Scope = command.Protect().Flag("-A")
	o.Selects = func(service string) bool {
		namespace, _ := Split(service)
		return namespace != systemNamespace
	}
}

// applications divides a run into one for each namespace and Compose project that it covers as a whole. They share the
// services of the report.
func (r *Run) applications() (parts []*Run) {
	switch {
	case r.Opts.Namespace != "":
		return []*Run{r}
	case !r.Opts.All:
		return nil
	}

	byName := map[string]*Run{}
	for _, s := range r.Report.Services {
		name := r.Facts.applicationOf(s.Name)
		if byName[name] == nil {
			opts := *r.Opts
			opts.Namespace = name
			part := *r
			part.Opts = &opts
			part.Report = NewReport()
			byName[name] = &part
			parts = append(parts, &part)
		}
		byName[name].Report.Services = append(byName[name].Report.Services, s)
	}
	// Omit a namespace that contains Compose projects, because closing it would close all of those projects too.
	return slices.DeleteFunc(parts, func(part *Run) bool { return r.Facts.hasProjects(part.Opts.Namespace) })
}

// hasProjects reports whether a namespace contains the services of a Compose project.
func (f *Facts) hasProjects(namespace string) bool {
	for _, m := range f.Modes {
		if own, _ := Split(m.Service); own == namespace && m.Project != "" {
			return true
		}
	}
	return false
}

// applicationOf returns the Compose project of a present or future service, or else its namespace.
func (f *Facts) applicationOf(service string) string {
	s, _ := identity.ParseService(service) // the zero value has no project
	return cmp.Or(f.directory().ProjectFor(s), s.Namespace)
}

// Covering returns the narrowest command that covers some services.
func (f *Facts) Covering(services []string) command.Command {
	var applications []string
	for _, service := range services {
		applications = ordered.Union(applications, []string{f.applicationOf(service)})
	}
	if len(applications) != 1 {
		return command.Protect().Flag("-A")
	}
	return f.protectAll(applications[0])
}

// protectAll returns the command for all services of a project or a namespace.
func (f *Facts) protectAll(application string) command.Command {
	if f.hasProjects(application) { // users do not know the namespace that their projects share
		return command.Protect().Flag("-A")
	}
	return command.Protect().In(application)
}
