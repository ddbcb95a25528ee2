package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const namespacedAnnotation = "namespaced"

// Namespaced marks the commands below root that only see the selected namespace.
func Namespaced(root *cobra.Command, paths ...string) {
	for _, path := range paths {
		cmd, rest, err := root.Find(strings.Fields(path))
		if err != nil || len(rest) > 0 {
			panic("no command " + path)
		}
		if cmd.Annotations == nil {
			cmd.Annotations = map[string]string{}
		}
		cmd.Annotations[namespacedAnnotation] = "true"
	}
}

// limitNamespace sets the namespace or project that responses are filtered by. An argument or --service that includes a
// namespace or project overrides it.
func (env *Env) limitNamespace(cmd *cobra.Command) {
	names := slices.Clone(cmd.Flags().Args())
	if f := cmd.Flags().Lookup("service"); f != nil {
		names = append(names, f.Value.String())
	}
	cmd.SetContext(api.WithNamespace(cmd.Context(), env.Namespace()))
	if cmd.Annotations[namespacedAnnotation] == "" || slices.ContainsFunc(names, isQualified) {
		return
	}
	env.only = env.Namespace()

	// An argument may name a future service, and files have services of their own.
	if env.only != "" && cmd.Flags().NArg() == 0 && !cmd.Flags().Changed("file") {
		env.WarnIfUnknownProject(cmd.Context())
	}
}

// warnIfOutside warns if --namespace names a project that a service does not belong to.
func (env *Env) warnIfOutside(s identity.Service) {
	d := env.projects(env.namespace)
	if d.IsProject(env.namespace) && d.ProjectFor(s) != env.namespace {
		env.Warn("service %s is not in the project %s; its full name overrides --namespace", d.Display(s.String()), env.namespace)
	}
}

// isQualified reports whether a name includes a namespace. NAMESPACE/NAME and KIND/NAMESPACE/NAME do, but KIND/NAME does not.
func isQualified(name string) bool {
	first, _, _ := strings.Cut(name, "/")
	slashes := strings.Count(name, "/")
	if slashes == 1 {
		return !strings.HasSuffix(strings.ToLower(first), "policy")
	}
	return slashes > 1
}

// InNamespace reports whether any of the services or workloads is in the namespace that the command is limited to.
func (env *Env) InNamespace(names ...string) bool {
	if env.only == "" {
		return true
	}
	d := env.projects(env.only)
	return slices.ContainsFunc(names, func(name string) bool {
		namespace, base, found := strings.Cut(name, "/")
		return found && d.Contains(env.only, identity.Service{Namespace: namespace, Name: base})
	})
}

// filter removes the items outside the selected namespace from a response.
func (env *Env) filter(response any) {
	if env.only == "" {
		return
	}
	in := env.InNamespace
	switch v := response.(type) {
	case *[]api.Workload:
		keep(v, func(w api.Workload) bool { return w.Namespace == env.only || in(w.Service) })
	case *[]api.Flow:
		keep(v, func(f api.Flow) bool { return in(f.Client, f.Server, f.Backend, f.Workload) })
	case *[]api.Policy:
		keep(v, func(p api.Policy) bool { return env.concernsNamespace(&p) })
	case *[]api.ServiceMode:
		keep(v, func(m api.ServiceMode) bool { return m.Service == "*" || in(m.Service) })
	case *[]api.Name:
		keep(v, func(n api.Name) bool { return in(n.Workload, n.Service) })
	case *api.Learning:
		keep(&v.Services, func(s api.ServiceLearning) bool { return in(s.Service) })
	case *api.Review:
		keep(&v.Held, func(e api.HeldEdge) bool { return in(e.Client, e.Server) })
		keep(&v.Alerted, func(e api.HeldEdge) bool { return in(e.Client, e.Server) })
		keep(&v.Denied, func(e api.HeldEdge) bool { return in(e.Client, e.Server) })
		keep(&v.Lookups, func(l api.DeniedLookup) bool { return in(l.Client) })
		keep(&v.Upstreams, func(c api.Connection) bool { return in(c.Client) })
		keep(&v.Unseen, func(d api.Dependency) bool { return in(d.Client, d.Server) })
		keep(&v.Probes, func(p api.Probe) bool { return in(p.Service, p.Server) })
		keep(&v.Grants, func(g api.Grant) bool { return in(g.Service) })
	case *api.Graph:
		keep(&v.Edges, func(e api.Edge) bool { return in(e.Client, e.Server) })
		peers := map[string]bool{}
		for _, e := range v.Edges {
			peers[e.Client] = true
			peers[e.Server] = true
		}
		keep(&v.Nodes, func(n api.GraphNode) bool { return peers[n.Name] || in(n.Name) })
	}
}

// WarnIfUnknownProject prints the error of [Env.CheckProject] as a warning. A list is then empty, because scripts poll for
// a project that has not started yet.
func (env *Env) WarnIfUnknownProject(ctx context.Context) {
	if err := env.CheckProject(ctx); err != nil {
		env.Warn("%v", err)
	}
}

// CheckProject fails if a host has projects, and --namespace names neither one of them nor a namespace with services or
// policies.
func (env *Env) CheckProject(ctx context.Context) error {
	d := env.projects(env.namespace)
	if len(d.In(env.namespace)) > 0 || !slices.ContainsFunc(d.All(), func(e *directory.Entry) bool { return e.Project != "" }) {
		return nil
	}
	policies, err := env.RawClient().Policies(ctx)
	if err != nil || slices.ContainsFunc(policies, func(p api.Policy) bool { return p.Namespace == env.namespace }) {
		return err
	}
	return fmt.Errorf("project %s: not known; %s", env.namespace, env.scopeHint(ctx, env.namespace))
}

// concernsNamespace reports whether a policy is in the selected namespace or project, or can apply to it.
func (env *Env) concernsNamespace(p *api.Policy) bool {
	selects := slices.Concat(p.Selects, p.Stopped)
	switch {
	case p.Trial != "": // it selects the servers everywhere
		return env.InNamespace(p.Trial)
	case p.Namespace == "" && env.projects(env.only).IsProject(env.only):
		return len(p.Selects) == 0 || env.InNamespace(selects...)
	}
	if p.Namespace == "" || env.InNamespace(p.Namespace+"/"+p.Name) || env.InNamespace(selects...) {
		return true
	}
	if len(selects) > 0 || !env.projects(env.only).IsProject(env.only) {
		return false
	}

	// The selector decides for a policy whose services do not run, or that only carries their mode.
	selected := selectedLabels(p)
	service := selected[identity.ServiceLabel]
	return directory.Project(selected) == env.only || service != "" && env.InNamespace(p.Namespace+"/"+service)
}

// selectedLabels returns the labels that the pod selector of a policy requires.
func selectedLabels(p *api.Policy) map[string]string {
	list, err := policy.Parse(p.Name, []byte(p.YAML))
	if err != nil || len(list) != 1 {
		return nil
	}
	return list[0].Spec.PodSelector.MatchLabels
}

// CheckWithinNamespace refuses a change that reaches beyond the namespace or project of --namespace, other than at the
// far end of one of its calls. It is for a daemon's own policy history, which has no namespaces.
func (env *Env) CheckWithinNamespace(p api.Preview, change string) error {
	if env.Kube != nil || env.namespace == "" {
		return nil
	}
	d := env.projects(env.namespace)
	inside := func(name string) bool {
		s, err := identity.ParseService(name)
		return err == nil && (d.Contains(env.namespace, s) || d.ProjectFor(s) == env.namespace)
	}

	if p.Reversal != nil && len(p.Modes) == 0 && onlyTrials(p.Reversal.Edits, inside) {
		return nil
	}

	// The modes of all services and the permissions of future workloads have no service to name.
	var outside []string
	concerned := slices.ContainsFunc(p.ModeServices, inside)
	if len(p.Modes) > 0 && len(p.ModeServices) == 0 {
		outside = append(outside, "all services")
	}
	outside = append(outside, slices.DeleteFunc(slices.Clone(p.ModeServices), inside)...)
	for _, c := range cmp.Or(p.Effect, &api.Effect{}).Changes {
		subject, _ := identity.ParseService(cmp.Or(c.Subject, c.Service))
		switch {
		case inside(subject.String()) || inside(c.Peer):
			concerned = true
		case d.Lookup(subject) != nil || (isService(c.Service) && !strings.Contains(c.Service, " ")): // not a stand-in
			outside = append(outside, subject.String())
		}
	}

	// A shadow or a redundant rule has no effect, so its policy's name decides.
	for _, name := range slices.Concat(p.Created, p.Changed, p.Removed) {
		if ref := strings.Fields(name); len(ref) > 1 && inside(strings.TrimSuffix(ref[1], policy.ShadowSuffix)) {
			concerned = true
		}
	}

	history := advice.Inspecting("bulkhead policy history")
	switch {
	case len(outside) > 0:
		return Refused("%s concerns %s, outside of %s; nothing was changed; omit --namespace, or name a change of %[3]s from: %s",
			change, count.List(env.ShowAll(ordered.Union(outside)), 5), env.namespace, history)
	case !concerned && len(p.Created)+len(p.Changed)+len(p.Removed) == 0 && p.Reversal != nil:
		return Refused("%s edits no policy and sets no mode, so its project is unknown; nothing was changed; omit --namespace", change)
	case !concerned:
		return Refused("%s does not concern a service of %s; nothing was changed; omit --namespace, or name a change of %[2]s from: %s",
			change, env.namespace, history)
	}
	return nil
}

// onlyTrials reports whether all edits are those of the trials of wanted services. A trial selects the servers everywhere,
// but only as the far ends of its service's calls.
func onlyTrials(edits []api.PolicyText, wanted func(service string) bool) bool {
	return len(edits) > 0 && !slices.ContainsFunc(edits, func(e api.PolicyText) bool {
		list, err := policy.Parse(e.Name, []byte(cmp.Or(e.Before, e.After)))
		return err != nil || len(list) != 1 || !wanted(trial.ServiceOf(&list[0]))
	})
}

func isService(name string) bool {
	_, err := identity.ParseService(name)
	return err == nil
}

// keep filters a list in place.
func keep[T any](list *[]T, wanted func(T) bool) {
	*list = slices.DeleteFunc(*list, func(v T) bool { return !wanted(v) })
}
