package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// inNamespace puts a bare name into the selected namespace or project, or else into "default".
func (env *Env) inNamespace(name string) string {
	if namespace := env.defaultNamespace(); namespace != "" && Qualified(name) != name {
		return namespace + "/" + name
	}
	return Qualified(name)
}

// Qualified returns NAMESPACE/NAME for a request in which the daemon resolves the name. A bare name is in the selected
// namespace or project, or else in "default". PROJECT/NAME is translated here, because older daemons do not know it.
func (env *Env) Qualified(name string) string {
	name = env.inNamespace(name)
	project, base, _ := strings.Cut(name, "/")
	if _, err := netip.ParsePrefix(name); err == nil || base == "" {
		return name
	}

	switch m, err := env.projects(project).Find(name); {
	case err != nil:
	case m.By == directory.ByName:
		return m.Services[0].Service.String()
	case m.By == directory.ByWorkload:
		return m.Services[0].Service.Namespace + "/" + base
	}
	return name
}

// Endpoint is like the function [Endpoint], with [Env.Qualified] for the name of a service.
func (env *Env) Endpoint(s string) string {
	if env.namesHost(s) {
		return policy.NetworkNode
	}
	if end := Endpoint(s); !strings.Contains(end, "/") {
		env.warnIfHidden(s)
		return end
	}
	return env.Qualified(s)
}

// warnIfHidden warns if a reserved word is also the name of a service in the namespace or project of --namespace. The
// word keeps its meaning, so that a new service changes no script.
func (env *Env) warnIfHidden(word string) {
	if env.namespace == "" || word == policy.NetworkWorld || strings.ContainsAny(word, ".:") {
		return
	}
	d, _ := env.directory(context.Background(), env.namespace) // the command's own request reports a failure
	if m, err := d.Find(env.inNamespace(word)); err == nil && m.By == directory.ByName {
		env.Warn("%s is a reserved word, and does not stand for the service %s; to name that, write %[2]s", word, m.Services[0].Display)
	}
}

// namesHost reports whether a name is the display name of the node. A service with that name takes precedence.
func (env *Env) namesHost(name string) bool {
	if name != directory.Host {
		return false
	}
	d := env.projects(onlyProjects)
	_, err := d.Find(env.inNamespace(name))
	return d.Words().Containers() && isUnknown(err)
}

// Subjects is [Env.Qualified] for the subjects of an alert, which have the form SERVER[:PROTOCOL/PORT].
func (env *Env) Subjects(given []string) []string {
	out := slices.Clone(given)
	for i, subject := range out {
		if server, _, _ := strings.Cut(subject, ":"); strings.Contains(server, "/") || env.isBareService(server) {
			out[i] = env.Qualified(Qualified(server)) + subject[len(server):]
		}
	}
	return out
}

// isBareService reports whether a name is that of a container without a project, as an everyday command prints it.
func (env *Env) isBareService(name string) bool {
	if env.Kube != nil || Endpoint(name) != Qualified(name) || slices.Contains(argumentWords, name) {
		return false
	}
	d, _ := env.directory(context.Background(), policy.DefaultNamespace) // the command's own request reports a failure
	m, err := d.Find(Qualified(name))
	return err == nil && m.By == directory.ByName
}

// StoredEnd is like [Env.Endpoint] for a request that compares names with those of recorded calls.
func (env *Env) StoredEnd(ctx context.Context, s string) (string, error) {
	if env.namesHost(s) {
		return policy.NetworkNode, nil
	}
	end := Endpoint(s)
	if _, err := netip.ParsePrefix(end); err == nil || !strings.Contains(end, "/") {
		env.warnIfHidden(s)
		return end, nil
	}
	m, err := env.findAnywhere(ctx, s) // the far end of a call may be in another project
	switch {
	case isUnknown(err): // such as a named network, or a Kubernetes Service without pods
		return env.inNamespace(s), nil
	case err != nil:
		return "", err
	case m.By == directory.ByApplication && len(m.Services) > 1:
		return m.Name, nil
	}
	e, err := m.One()
	if err != nil {
		return "", err
	}
	return e.Service.String(), nil
}

// FindServices resolves any name of a service. It tells the user if the name is that of a container that shares the
// network of the service or the node, or is outside the project of --namespace. An unknown or ambiguous name gives a
// [*directory.Error].
func (env *Env) FindServices(ctx context.Context, name string) (directory.Match, error) {
	m, err := env.findAnywhere(ctx, name)
	if err != nil {
		return m, err
	}
	env.warnIfOutside(m.Services[0].Service)
	if e := m.Services[0]; len(m.Services) == 1 && e.HostNetwork {
		env.Warn("%s", e.HostNetworkNote())
	}
	return m, nil
}

// findAnywhere is like [Env.FindServices], for a name that is expected in any project.
func (env *Env) findAnywhere(ctx context.Context, name string) (directory.Match, error) {
	name = env.inNamespace(name)
	namespace, _, _ := strings.Cut(name, "/")
	d, err := env.directory(ctx, namespace)
	if err != nil {
		return directory.Match{}, err
	}

	m, err := d.Find(name)
	if isUnknown(err) { // the candidates may be anywhere
		if all, allErr := env.directory(ctx, ""); allErr == nil {
			m, err = all.Find(name)
		}
	}
	if err == nil && m.By == directory.BySharer {
		env.Warn("%s", m.Sharing())
	}
	return m, err
}

func isUnknown(err error) bool {
	var e *directory.Error
	return errors.As(err, &e) && !e.Ambiguous
}

// FindOrFuture is like [Env.FindServices] for a setting that may precede its service. If the name stands for nothing,
// the match has no services, and its name is the stored one that the service will get.
func (env *Env) FindOrFuture(ctx context.Context, name string) (directory.Match, error) {
	m, err := env.FindServices(ctx, name)
	return env.orFuture(ctx, name, m, err)
}

// orFuture replaces the result of a search that has found nothing by the future service with a name.
func (env *Env) orFuture(ctx context.Context, name string, m directory.Match, err error) (directory.Match, error) {
	if !isUnknown(err) && !api.HasCode(err, api.Denied) { // a team may name a service that it cannot see
		return m, err
	}

	s, err := identity.ParseService(env.inNamespace(name))
	if err != nil {
		return m, Usage(nil, "%v", err)
	}
	d, _ := env.directory(ctx, "") // the search has reported a failure
	return directory.Match{Name: d.Future(s).String()}, nil
}

// OneOrFuture returns the stored name of the one service that a name stands for, now or when it is deployed.
func (env *Env) OneOrFuture(ctx context.Context, name string) (string, error) {
	return oneName(env.FindOrFuture(ctx, name))
}

func oneName(m directory.Match, err error) (string, error) {
	if err != nil || len(m.Services) == 0 {
		return m.Name, err
	}
	e, err := m.One()
	if err != nil {
		return "", err
	}
	return e.Service.String(), nil
}

// OnlyNamed returns the stored name under which a mode was set for a name, if no such service has run, or else "". An
// earlier version may have stored it although the name stands for another service.
func (env *Env) OnlyNamed(ctx context.Context, name string) string {
	s, _ := identity.ParseService(env.inNamespace(name))
	d, _ := env.directory(ctx, s.Namespace) // resolving the name has reported a failure
	if e := d.Lookup(s); e != nil && e.OnlyNamed {
		return s.String()
	}
	return ""
}

// ServiceFilter is the set of services selected by a --service flag. An empty filter selects all services.
type ServiceFilter []string

// Matches reports whether the filter selects the service.
func (f ServiceFilter) Matches(service string) bool {
	return len(f) == 0 || slices.Contains(f, service)
}

// SelectServices resolves the value of --service, which may be empty. An unknown name is only a warning, because scripts
// poll for a service that has not started yet.
func (env *Env) SelectServices(ctx context.Context, name string) (ServiceFilter, error) {
	if name == "" {
		return nil, nil
	}
	m, err := env.FindServices(ctx, name)
	if !isUnknown(err) {
		return directory.Names(m.Services), err
	}
	env.Warn("%v", err)
	future, _ := env.orFuture(ctx, name, m, err) // no service can ever have an invalid name
	return ServiceFilter{cmp.Or(future.Name, env.inNamespace(name))}, nil
}

// SelectService is like [Env.SelectServices] for a request that takes the stored name of a service or an application.
func (env *Env) SelectService(ctx context.Context, name string) (string, error) {
	selected, err := env.SelectServices(ctx, name)
	switch {
	case err != nil || len(selected) == 0:
		return "", err
	case len(selected) == 1:
		return selected[0], nil
	}

	m, err := env.FindServices(ctx, name)
	if err == nil && m.By != directory.ByApplication {
		_, err = m.One()
	}
	return m.Name, err
}

// QualifiedAnswers puts the bare names in the values of --answer into their namespace, for a command that resolves them.
func (env *Env) QualifiedAnswers(values []string) []string {
	out := slices.Clone(values)
	for i, value := range out {
		id, _, _ := strings.Cut(value, "=")
		if subject := proposal.ServiceOf(id); subject != "" {
			out[i] = strings.Replace(value, ":"+subject, ":"+env.inNamespace(subject), 1)
		}
	}
	return out
}

// Answers replaces the services in the values of --answer by their stored names. It leaves invalid values
// for the command to report.
func (env *Env) Answers(ctx context.Context, values []string) ([]string, error) {
	var out []string
	for _, value := range values {
		id, _, _ := strings.Cut(value, "=")
		subject := proposal.ServiceOf(id)
		switch aboutPolicy := strings.HasPrefix(id, proposal.Wide+":"+subject+":"); {
		case subject == "":
			out = append(out, value)
			continue
		case aboutPolicy: // which may be named after its service
			out = append(out, strings.Replace(value, ":"+subject, ":"+env.Qualified(subject), 1))
			continue
		}

		m, err := env.findAnywhere(ctx, subject) // one list of answers may serve several projects
		service, err := oneName(env.orFuture(ctx, subject, m, err))
		if err != nil {
			return nil, fmt.Errorf("--answer %s: %w", value, err)
		}
		out = append(out, strings.Replace(value, ":"+subject, ":"+service, 1))
	}
	return out, nil
}

// Risks replaces the services in the values of --accept by their stored names. Like a list of answers, the values may name
// services of other projects, and those that have not run yet.
func (env *Env) Risks(ctx context.Context, values []string) (out []string, err error) {
	for _, value := range values {
		risk, name, named := strings.Cut(value, ":")
		if !named {
			out = append(out, value)
			continue
		}

		m, err := env.findAnywhere(ctx, name)
		if isUnknown(err) {
			env.Warn("--accept %s has no effect: %v", value, err)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("--accept %s: %w", value, err)
		}
		for _, service := range directory.Names(m.Services) {
			out = append(out, risk+":"+service)
		}
	}
	return out, nil
}
