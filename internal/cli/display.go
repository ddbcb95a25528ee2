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

// everyPod are the peers by which the API names all future workloads of a host.
var everyPod = []string{"every pod", "every pod of " + policy.DefaultNamespace}

// Show returns the display name of a service for text output: shop/db for default/shop-db. Every command accepts the
// result. A host with projects has containers instead of pods. Any other name is returned unchanged.
func (env *Env) Show(name string) string {
	isFuture := slices.Contains(everyPod, name)
	hasDirectory := env.directories.usesDaemon.Load() || env.directories.ofFiles != nil
	if !env.PrintsText() || !hasDirectory || !(isFuture || strings.HasPrefix(name, policy.DefaultNamespace+"/")) {
		return name
	}

	if display, known := env.displayOfFew(name); known {
		return display
	}

	d := env.projects(onlyProjects)
	if isFuture && slices.ContainsFunc(d.All(), func(e *directory.Entry) bool { return e.Project != "" }) {
		return "every container"
	}
	if display := d.Display(name); display != name {
		return quote.Text(display)
	}
	return name
}

// maxSingleNames is the number of display names that a command requests one by one, before it requests all.
const maxSingleNames = 4

// displayOfFew returns one of the first display names that a command needs. An output with few services, such as that
// of explain, then costs the same however many services there are.
func (env *Env) displayOfFew(name string) (display string, known bool) {
	c := &env.directories
	c.mu.Lock()
	defer c.mu.Unlock()
	if display, known = c.displayed[name]; known {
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

// ShowEffect returns a copy of an effect, which may be nil, with display names.
func (env *Env) ShowEffect(e *api.Effect) *api.Effect {
	if e == nil {
		return nil
	}
	out := *e
	out.Changes = slices.Clone(e.Changes)
	for i := range out.Changes {
		c := &out.Changes[i]
		c.Service = env.Show(c.Service)
		c.Peer = env.Show(c.Peer)
		c.Except = env.ShowAll(c.Except)
	}
	return &out
}

// ShowRules returns a copy of proposed rules with display names.
func (env *Env) ShowRules(rules []api.ProposedRule) []api.ProposedRule {
	out := slices.Clone(rules)
	for i := range out {
		r := &out[i]
		r.Service = env.Show(r.Service)
		r.Peer = env.Show(r.Peer)
		r.Evidence = slices.Clone(r.Evidence)
		for j, c := range r.Evidence {
			r.Evidence[j].Client = env.Show(c.Client)
			r.Evidence[j].Server = env.Show(c.Server)
		}
	}
	return out
}
