package cli

import (
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ShownWorkload returns the name of a workload of a service. A container has the name that its engine shows.
func ShownWorkload(p Platform, name, service string) string {
	if p.Name(service) == service {
		return name
	}
	return strings.TrimPrefix(name, policy.DefaultNamespace+"/")
}

// QuarantineOf returns a text such as "the quarantine of shop/web-1".
func QuarantineOf(p Platform, list []api.QuarantinedWorkload) string {
	const maxNamed = 20
	names := Names(list, func(w api.QuarantinedWorkload) string { return ShownWorkload(p, w.Name, w.Service) })
	return "the quarantine of " + count.List(names, maxNamed)
}

// ConfirmReleases announces the quarantines that a command is about to end, if any. It asks only on a terminal, because
// scripts have always been able to end them with their alert.
func (env *Env) ConfirmReleases(list []api.QuarantinedWorkload, yes bool) error {
	if len(list) == 0 {
		return nil
	}
	text := "this ends " + quote.Text(QuarantineOf(env.Platform(), list))
	if env.Interactive && !yes {
		return env.Confirm(text)
	}
	env.Warn("%s", text)
	return nil
}
