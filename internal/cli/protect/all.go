package protect

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// systemNamespace has the DNS server and other parts of Kubernetes. A wrong policy there affects every application, so
// a run covers it only if it is named.
const systemNamespace = "kube-system"

// selectAll makes a run cover all namespaces.
func (o *Options) selectAll() {
	o.All = true
	o.Scope = " -A"
	o.Selects = func(service string) bool {
		namespace, _ := split(service)
		return namespace != systemNamespace
	}
}

// noteSystemNamespace names the services that a run over all namespaces leaves out.
func (r *run) noteSystemNamespace() {
	for _, m := range r.facts.modes {
		if r.opts.All && !r.opts.Selects(m.Service) && m.Mode != enforceMode {
			r.notef("%s is left out; to protect it: bulkhead protect -n %s", systemNamespace, quote.Shell(systemNamespace))
			return
		}
	}
}

// offerClosingAll offers to close each namespace and project of a run over all namespaces.
func (r *run) offerClosingAll(ctx context.Context) error {
	var open []string
	for _, part := range r.applications() {
		if part.closed() || slices.ContainsFunc(part.report.Services, needsSteps) {
			continue
		}
		if !r.opts.Close && r.terminal == nil {
			open = append(open, part.opts.Namespace)
			continue
		}
		err := part.offerClosing(ctx)
		r.report.Steps = append(r.report.Steps, part.report.Steps...)
		if err != nil {
			return err
		}
	}
	if len(open) > 0 {
		r.notef("future services of %s are open; to close them: %s", list(open), r.command("--close"))
	}
	return nil
}

// applications divides a run into one for each namespace and Compose project. They share the services of the report.
func (r *run) applications() (parts []*run) {
	byName := map[string]*run{}
	for _, s := range r.report.Services {
		name := r.facts.applicationOf(s.Name)
		if byName[name] == nil {
			opts := *r.opts
			opts.Namespace = name
			part := *r
			part.opts = &opts
			part.report = &Report{}
			byName[name] = &part
			parts = append(parts, &part)
		}
		byName[name].report.Services = append(byName[name].report.Services, s)
	}
	// Omit a namespace that contains Compose projects, because closing it would close all of those projects too.
	return slices.DeleteFunc(parts, func(part *run) bool { return r.facts.hasProjects(part.opts.Namespace) })
}

// hasProjects reports whether a namespace contains the services of a Compose project.
func (f *facts) hasProjects(namespace string) bool {
	for _, m := range f.modes {
		if own, _ := split(m.Service); own == namespace && m.Project != "" {
			return true
		}
	}
	return false
}

// applicationOf returns the Compose project of a present or future service, or else its namespace.
func (f *facts) applicationOf(service string) string {
	namespace, name := split(service)
	longestMatch := "" // among the projects whose name is a prefix of the service's
	for _, m := range f.modes {
		if m.Service == service {
			return cmp.Or(m.Project, namespace)
		}
		if m.Project != "" && strings.HasPrefix(name, m.Project+"-") && len(m.Project) > len(longestMatch) {
			longestMatch = m.Project
		}
	}
	return cmp.Or(longestMatch, namespace)
}
