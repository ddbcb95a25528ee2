package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
)

// ServiceFilter is the set of services selected by a --service flag. An empty filter selects all services.
type ServiceFilter []string

// Matches reports whether the filter selects the service.
func (f ServiceFilter) Matches(service string) bool {
	return len(f) == 0 || slices.Contains(f, service)
}

// SelectServices resolves a service or application name. An unknown name causes a warning and not an error,
// because scripts query services before they are deployed.
func (env *Env) SelectServices(ctx context.Context, name string) (ServiceFilter, error) {
	if name == "" {
		return nil, nil
	}
	name = env.Qualified(name)
	modes, err := env.Client().Modes(ctx)
	if err != nil {
		return nil, err
	}
	filter := ServiceFilter{name}
	for _, m := range modes {
		if m.Service == name || m.Application == name {
			filter = append(filter, m.Service)
		}
	}
	if len(filter) == 1 { // no service matched
		env.Warn("%v", UnknownService(name, modes))
	}
	return filter, nil
}

// listServicesHint is the advice for an unknown name that resembles no known one.
const listServicesHint = "list services with: bulkhead mode"

// UnknownService returns the error for a service that is not among modes. It suggests a similar name.
func UnknownService(name string, modes []api.ServiceMode) error {
	names := Names(modes, func(m api.ServiceMode) string { return m.Service })
	return fmt.Errorf("service %s: not known; %s", name, nearest.Hint(name, names, listServicesHint))
}

// CheckScope warns if a service or namespace that the daemon will filter by is unknown.
func (env *Env) CheckScope(ctx context.Context, namespace, service string) error {
	if service != "" || namespace == "" {
		_, err := env.SelectServices(ctx, service)
		return err
	}
	modes, err := env.Client().Modes(ctx)
	if err != nil {
		return err
	}
	if len(ServicesIn(modes, namespace)) == 0 {
		hint := nearest.Hint(namespace, Names(modes, namespaceName), listServicesHint)
		env.Warn("namespace %s has no known services; %s", namespace, hint)
	}
	return nil
}

// KnownServicesIn returns the services of a namespace or project. It fails if there are none.
func (env *Env) KnownServicesIn(ctx context.Context, name string) ([]string, error) {
	modes, err := env.RawClient().Modes(ctx)
	if err != nil {
		return nil, err
	}
	if services := ServicesIn(modes, name); len(services) > 0 {
		return services, nil
	}
	names := append(Names(modes, namespaceName), Names(modes, func(m api.ServiceMode) string { return m.Project })...)
	return nil, fmt.Errorf("namespace or project %s has no known services; %s", name, nearest.Hint(name, names, listServicesHint))
}

func namespaceName(m api.ServiceMode) string {
	namespace, _, _ := strings.Cut(ServiceName(m), "/")
	return namespace
}
