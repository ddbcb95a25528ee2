package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Platform supplies the names and terms for a sentence or a suggested command. They are the same for every output
// format. The zero value has the stored names and the terms of Kubernetes.
type Platform struct{ env *Env }

// Platform returns the words of the platform that the command is about. Each is looked up when it is first needed.
func (env *Env) Platform() Platform { return Platform{env} }

// hasDirectory reports whether the names in the command's output are those of a daemon or of files.
func (env *Env) hasDirectory() bool {
	return env.directories.usesDaemon.Load() || env.directories.ofFiles != nil
}

// Containers reports whether the platform has projects, containers and a host, and no namespaces, pods and cluster.
func (p Platform) Containers() bool {
	env := p.env
	if env == nil || !env.hasDirectory() {
		return false
	}
	env.directories.findContainers.Do(func() { env.directories.hasContainers = env.runsContainers() })
	return env.directories.hasContainers
}

// runsContainers reports whether the command is about containers of an engine. Without projects, only the daemon knows that.
func (env *Env) runsContainers() bool {
	inProjects := env.projects(onlyProjects).Words().Containers()
	if inProjects || env.Kube != nil || !env.directories.usesDaemon.Load() {
		return inProjects
	}
	ctx, cancel := context.WithTimeout(context.Background(), directoryWait)
	defer cancel()
	client := env.RawClient()
	defer client.Close()
	status, _ := client.Status(ctx) // the command's own request reports a failure
	return status.Containers
}

// Choose returns the phrase that fits the platform.
func (p Platform) Choose(forPods, forContainers string) string {
	if p.Containers() {
		return forContainers
	}
	return forPods
}

// Pod returns "pod" or "container".
func (p Platform) Pod() string { return p.Choose("pod", "container") }

// Node returns "node" or "host".
func (p Platform) Node() string { return p.Choose(policy.NetworkNode, directory.Host) }

// argumentWords have a meaning of their own as an argument, in addition to those of [Endpoint].
var argumentWords = []string{directory.Host, "from", "source", "change"}

// Name returns the shortest name that commands accept for a service, a container or a policy: shop/db for
// default/shop-db, and backup for default/backup. It returns any other text unchanged.
func (p Platform) Name(stored string) string {
	base, isOnHost := strings.CutPrefix(stored, policy.DefaultNamespace+"/")
	if !isOnHost || p.env == nil || !p.env.hasDirectory() {
		return stored
	}

	d := p.env.projects(onlyProjects)
	m, err := d.Find(stored)
	switch {
	case err == nil && m.By == directory.ByName && d.Display(stored) != stored:
		return quote.Text(d.Display(stored))
	case err == nil && m.By == directory.ByWorkload && strings.Contains(base, "."): // a task of Swarm is no end of a call
		return base
	case Endpoint(base) != stored || slices.Contains(argumentWords, base) || !p.Containers():
		return stored
	}
	return base
}

// End is like [Platform.Name] for an end of a call, which may also be the node.
func (p Platform) End(stored string) string {
	if stored == policy.NetworkNode {
		return p.Node()
	}
	return p.Name(stored)
}

// Invoked returns one of Bulkhead's own commands or sentences, in which each command begins as this invocation did, such
// as with "kubectl bulkhead". It must not be given a user's text.
func (p Platform) Invoked(text string) string {
	if p.env == nil {
		return text
	}
	return p.env.Suggest(text)
}
