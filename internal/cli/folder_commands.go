package cli

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/backend"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Application returns the command that applies a folder. If a controller would revert it, there is none, and the result
// names the controller.
func (env *Env) Application(ctx context.Context, dir string) (apply, controller string) {
	apply = command.Apply(dir).String()
	if env.Backend == nil {
		return apply, ""
	}
	read, err := env.Folder(dir)
	if err != nil {
		return apply, "" // it reports the error
	}
	parsed, err := patch.ParseFolder(read)
	if err != nil {
		return apply, ""
	}

	isElsewhere := func(p policy.Policy) bool { return p.Namespace != "" && p.Namespace != env.namespace }
	switch way := env.Backend.ApplierOf(ctx, parsed.Policies); {
	case way.Controller != "":
		return "", way.Controller
	case way.Replace && env.namespace != "" && slices.ContainsFunc(parsed.Policies, isElsewhere):
		return env.Platform().Invoked("bulkhead policy -A apply -f " + quote.Shell(dir)), ""
	case way.Replace:
		return env.Platform().Invoked(apply), ""
	case way.Manager == "":
		return env.kubectl("apply", "-f", dir), ""
	case way.Manager == "kubectl":
		return env.kubectl("apply", "--server-side", "-f", dir), ""
	default:
		return env.kubectl("apply", "--server-side", "--field-manager", way.Manager, "-f", dir), ""
	}
}

// Deletion returns the command that deletes the active policies which edits remove from a folder, or "" if there are
// none. Applying the files leaves such a policy active.
func (env *Env) Deletion(ctx context.Context, edits []api.PolicyText) string {
	removed := slices.DeleteFunc(slices.Clone(edits), func(e api.PolicyText) bool { return e.After != "" })
	if len(removed) == 0 {
		return ""
	}

	// The command deletes nothing if one of its policies was never applied. If that is unknown, it names them all.
	active, err := env.RawClient().Policies(ctx)
	var names, commands []string
	for _, e := range removed {
		isSame := func(p api.Policy) bool { return p.Kind == e.Kind && p.Namespace == e.Namespace && p.Name == e.Name }
		switch {
		case err == nil && !slices.ContainsFunc(active, isSame):
		case env.Backend != nil && env.Backend.IsManaged(ctx, e.PolicyName):
			// The plugin refuses to delete it, and its controller may prune it first.
			args := []string{"delete", backend.Resource(e.PolicyName), e.Name, "--ignore-not-found"}
			if e.Namespace != "" {
				args = append(args, "-n", e.Namespace)
			}
			commands = append(commands, env.kubectl(args...))
		default:
			names = append(names, path.Join(e.Kind, e.Namespace, e.Name))
		}
	}
	if len(names) > 0 {
		commands = append(commands, env.Platform().Invoked(command.Delete(names...).Yes().String())) // the preview has shown what that breaks
	}
	return strings.Join(commands, " && ")
}

// kubectl returns a command of kubectl for the cluster and the user of this invocation.
func (env *Env) kubectl(args ...string) string {
	words := []string{"kubectl"}
	option := func(name string, values ...string) {
		for _, value := range values {
			if value != "" {
				words = append(words, "--"+name+"="+quote.Shell(value))
			}
		}
	}
	option("kubeconfig", env.kubeOptions.Kubeconfig)
	option("context", env.kubeOptions.Context)
	option("as", env.kubeOptions.As)
	option("as-group", env.kubeOptions.AsGroups...)
	for _, arg := range args {
		words = append(words, quote.Shell(arg))
	}
	return strings.Join(words, " ")
}
