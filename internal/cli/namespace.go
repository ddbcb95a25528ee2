package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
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

// limitNamespace sets the namespace that responses are filtered by. There is no filter if an argument
// or --service includes a namespace of its own.
func (env *Env) limitNamespace(cmd *cobra.Command) {
	names := slices.Clone(cmd.Flags().Args())
	if f := cmd.Flags().Lookup("service"); f != nil {
		names = append(names, f.Value.String())
	}
	cmd.SetContext(api.WithNamespace(cmd.Context(), env.Namespace()))
	if cmd.Annotations[namespacedAnnotation] != "" && !slices.ContainsFunc(names, isQualified) {
		env.only = env.Namespace()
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
		keep(v, func(f api.Flow) bool { return in(f.Client, f.Server, f.Workload) })
	case *[]api.Policy:
		keep(v, func(p api.Policy) bool { return p.Namespace == "" || in(p.Namespace+"/"+p.Name) || in(p.Selects...) })
	case *[]api.ServiceMode:
		keep(v, func(m api.ServiceMode) bool { return m.Service == "*" || in(m.Service) })
	case *[]api.Name:
		keep(v, func(n api.Name) bool { return in(n.Workload) })
	case *api.Learning:
		keep(&v.Services, func(s api.ServiceLearning) bool { return in(s.Service) })
	case *api.Review:
		keep(&v.Held, func(e api.HeldEdge) bool { return in(e.Client, e.Server) })
		keep(&v.Alerted, func(e api.HeldEdge) bool { return in(e.Client, e.Server) })
		keep(&v.Denied, func(e api.HeldEdge) bool { return in(e.Client, e.Server) })
		keep(&v.Lookups, func(l api.DeniedLookup) bool { return in(l.Client) })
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

// keep filters a list in place.
func keep[T any](list *[]T, wanted func(T) bool) {
	*list = slices.DeleteFunc(*list, func(v T) bool { return !wanted(v) })
}
