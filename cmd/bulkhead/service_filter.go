package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
)

// serviceFilter is the set of services selected by a --service flag. An empty filter selects all services.
type serviceFilter []string

func (f serviceFilter) matches(service string) bool {
	return len(f) == 0 || slices.Contains(f, service)
}

// selectServices resolves a service or application name. An unknown name causes a warning and not an error,
// because scripts query services before they are deployed.
func (a *app) selectServices(ctx context.Context, name string) (serviceFilter, error) {
	if name == "" {
		return nil, nil
	}
	name = a.Qualified(name)
	modes, err := a.Client().Modes(ctx)
	if err != nil {
		return nil, err
	}
	filter := serviceFilter{name}
	for _, m := range modes {
		if m.Service == name || m.Application == name {
			filter = append(filter, m.Service)
		}
	}
	if len(filter) == 1 {
		a.Warn("%v", unknownService(name, modes))
	}
	return filter, nil
}

func unknownService(name string, modes []api.ServiceMode) error {
	var names []string
	for _, m := range modes {
		names = append(names, m.Service)
	}
	return fmt.Errorf("service %s: not known; %s", name, nearest.Hint(name, names, "list services with: bulkhead mode"))
}

// checkScope warns if a service or namespace that the daemon will filter by is unknown.
func (a *app) checkScope(ctx context.Context, namespace, service string) error {
	if service != "" || namespace == "" {
		_, err := a.selectServices(ctx, service)
		return err
	}
	modes, err := a.Client().Modes(ctx)
	if err != nil {
		return err
	}
	var names []string
	for _, m := range modes {
		if name, _, ok := strings.Cut(m.Service, "/"); ok {
			names = append(names, name)
		}
	}
	if len(cli.ServicesIn(modes, namespace)) == 0 {
		a.Warn("namespace %s has no known services; %s", namespace, nearest.Hint(namespace, names, "list services with: bulkhead mode"))
	}
	return nil
}
