package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
)

// servicesIn returns the services of a namespace or project. It fails if there are none.
func (a *app) servicesIn(ctx context.Context, name string) ([]string, error) {
	modes, err := a.RawClient().Modes(ctx)
	if err != nil {
		return nil, err
	}
	if services := cli.ServicesIn(modes, name); len(services) > 0 {
		return services, nil
	}
	var names []string
	for _, m := range modes {
		if namespace, _, ok := strings.Cut(m.Service, "/"); ok {
			names = append(names, namespace)
		}
		if m.Project != "" {
			names = append(names, m.Project)
		}
	}
	return nil, fmt.Errorf("namespace or project %s has no known services; %s", name, nearest.Hint(name, names, "list services with: bulkhead mode"))
}
