package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// serviceColumns are the columns of a table whose cells [Env.Table] shows as display names.
var serviceColumns = []string{"SERVICE", "CLIENT", "SERVER"}

// Show returns the display name of a service or another end of a connection, for text output: shop/db for
// default/shop-db, and "host" for the node of containers. Every command accepts the result.
func (env *Env) Show(name string) string {
	if name == policy.NetworkNode {
		return env.Words().Node()
	}
	return env.ShowService(name)
}

// ShowService is like [Env.Show], but returns any name other than that of a service unchanged.
func (env *Env) ShowService(name string) string {
	if !env.showsDisplayNames() || !strings.HasPrefix(name, policy.DefaultNamespace+"/") {
		return name
	}
	if display, known := env.displayOfFew(name); known {
		return display
	}
	if display := env.projects(onlyProjects).Display(name); display != name {
		return quote.Text(display)
	}
	return name
}

// ShowWorkload returns the display name of a workload of a service: a container of a project has the name that its
// engine shows.
func (env *Env) ShowWorkload(name, service string) string {
	if env.ShowService(service) == service {
		return name
	}
	return strings.TrimPrefix(name, policy.DefaultNamespace+"/")
}

// ShowEnd is like [Env.Show] for a name that may also be that of a workload, whose service is not at hand.
func (env *Env) ShowEnd(name string) string {
	if !env.showsDisplayNames() || !strings.HasPrefix(name, policy.DefaultNamespace+"/") {
		return env.Show(name)
	}
	if m, err := env.projects(onlyProjects).Find(name); err == nil && m.By == directory.ByWorkload {
		return env.ShowWorkload(name, m.Services[0].Service.String())
	}
	return env.Show(name)
}

// Words returns the terms of the platform for text output. It needs the whole directory.
func (env *Env) Words() directory.Words {
	if !env.showsDisplayNames() {
		return directory.Words{}
	}
	return env.projects(onlyProjects).Words()
}

func (env *Env) showsDisplayNames() bool { return env.PrintsText() && env.hasDirectory() }

// maxSingleNames is the number of display names that a command requests one by one, before it requests all.
const maxSingleNames = 4

// displayOfFew returns one of the first display names that a command needs. An output with few services, such as that
// of explain, then costs the same however many services there are.
func (env *Env) displayOfFew(name string) (display string, known bool) {
	c := &env.directories
	c.mu.Lock()
	defer c.mu.Unlock()
	display, known = c.displayed[name]
	if known {
		return display, true
	}
	needsRequest := env.Kube == nil && c.ofFiles == nil && len(c.byNamespace) == 0
	if !needsRequest || len(c.displayed) >= maxSingleNames || !isService(name) {
		return "", false
	}

	ctx, cancel := context.WithTimeout(context.Background(), directoryWait)
	defer cancel()
	client := env.RawClient()
	defer client.Close()
	rows, err := client.Services(ctx, name)
	if err != nil || len(rows) != 1 {
		return "", false
	}

	if c.displayed == nil {
		c.displayed = map[string]string{}
	}
	c.displayed[name] = cmp.Or(quote.Text(rows[0].DisplayName), name)
	return c.displayed[name], true
}

// rememberDisplayNames keeps the display names that a response has, so that they need no request.
func (env *Env) rememberDisplayNames(response any) {
	list, ok := response.(*[]api.Workload)
	if !ok {
		return
	}
	c := &env.directories
	c.mu.Lock()
	defer c.mu.Unlock()
	c.displayed = make(map[string]string, len(*list))
	for _, w := range *list {
		if w.ServiceDisplayName != "" {
			c.displayed[w.Service] = w.ServiceDisplayName
		}
	}
}

// ShowAll is [Env.Show] for a list.
func (env *Env) ShowAll(names []string) []string {
	out := slices.Clone(names)
	for i, name := range out {
		out[i] = env.Show(name)
	}
	return out
}

// ShowEdge returns a copy of an edge with display names.
func (env *Env) ShowEdge(e api.Edge) api.Edge {
	e.Client = env.Show(e.Client)
	e.Server = env.Show(e.Server)
	return e
}

// showOr returns the display name that a response has for a name, or else looks it up.
func (env *Env) showOr(display, name string) string {
	if display != "" {
		return display
	}
	return env.ShowService(name)
}
