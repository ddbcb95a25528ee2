package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// directoryMaxAge is how long the services are cached, which matters to commands that keep running.
	directoryMaxAge = 2 * time.Second
	directoryWait   = 30 * time.Second
	// onlyProjects is no namespace's name, so the daemon lists just the services of projects for it.
	onlyProjects = "/"
)

// directories caches the daemon's directory of services.
type directories struct {
	usesDaemon atomic.Bool // the command has a client, so the names in its output are those of the daemon

	mu          sync.Mutex
	byNamespace map[string]cachedDirectory // see [api.PathServices]
	displayed   map[string]string          // by stored name; see [Env.displayOfFew]
	ofFiles     *directory.Directory       // replaces the daemon's

	findContainers sync.Once
	hasContainers  bool // see [Platform.Containers]
}

type cachedDirectory struct {
	*directory.Directory
	err  error
	read time.Time
}

// UseDirectory makes names independent of the daemon, for a command that works on files.
func (env *Env) UseDirectory(d *directory.Directory) {
	d.All() // it is safe for concurrent use afterwards
	env.directories.ofFiles = d
}

// directory returns at least the services that a name in a namespace or project can stand for, or all services if
// namespace is empty. If it fails, the directory is empty.
func (env *Env) directory(ctx context.Context, namespace string) (*directory.Directory, error) {
	c := &env.directories
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ofFiles != nil {
		return c.ofFiles, nil
	}

	// Every list has the projects, and the complete list has every namespace.
	for key, cached := range c.byNamespace {
		covers := key == namespace || (cached.err == nil && (key == "" || namespace == onlyProjects))
		if covers && time.Since(cached.read) < directoryMaxAge {
			return cached.Directory, cached.err
		}
	}

	d, err := env.fetchDirectory(ctx, namespace)
	if c.byNamespace == nil {
		c.byNamespace = map[string]cachedDirectory{}
	}
	c.byNamespace[namespace] = cachedDirectory{d, err, time.Now()}
	return d, err
}

func (env *Env) fetchDirectory(ctx context.Context, namespace string) (*directory.Directory, error) {
	ctx, cancel := context.WithTimeout(ctx, directoryWait)
	defer cancel()
	client := env.RawClient()
	if env.Backend == nil { // the tunnels to a cluster are shared
		defer client.Close()
	}
	rows, err := client.Services(ctx, namespace)
	if !api.HasCode(err, api.NotFound) {
		return apirow.Directory(rows), err
	}
	modes, err := client.Modes(ctx) // daemons before v0.7.0 have no directory
	return apirow.DirectoryOfModes(modes), err
}

// projects is like directory for the names of projects, which Kubernetes does not have. If the daemon does not answer,
// the command's own request reports that.
func (env *Env) projects(name string) *directory.Directory {
	if env.Kube != nil || name == "" || name == policy.DefaultNamespace {
		return noServices
	}
	d, _ := env.directory(context.Background(), name)
	return d
}

var noServices = directory.New(nil)

// ProjectServices returns the services of the project that --namespace names, or nil if it names none.
func (env *Env) ProjectServices() []string {
	if d := env.projects(env.namespace); d.IsProject(env.namespace) {
		return directory.Names(d.In(env.namespace))
	}
	return nil
}

// KnownServicesIn returns the services of a namespace or project, including those that are gone, because a mode must
// apply if one comes back. It fails if there are none.
func (env *Env) KnownServicesIn(ctx context.Context, name string) ([]string, error) {
	d, err := env.directory(ctx, name)
	if err != nil {
		return nil, err
	}
	if list := d.In(name); len(list) > 0 {
		withRules := slices.DeleteFunc(slices.Clone(list), func(e *directory.Entry) bool { return e.HostNetwork })
		if len(withRules) > 0 {
			list = withRules
		}
		return directory.Names(list), nil
	}
	return nil, fmt.Errorf("namespace or project %s has no known services; %s", name, env.scopeHint(ctx, name))
}

// MisplacedModes returns the names under which an earlier version stored modes in the "namespace" of a project.
func (env *Env) MisplacedModes(project string) (out []string) {
	d := env.projects(project)
	for _, e := range d.All() {
		if e.OnlyNamed && e.Service.Namespace == project && d.IsProject(project) {
			out = append(out, e.Service.String())
		}
	}
	return out
}

// CheckNamespace warns if a namespace or project that the daemon will filter by is unknown.
func (env *Env) CheckNamespace(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	d, err := env.directory(ctx, name)
	if err == nil && len(d.In(name)) == 0 {
		env.Warn("namespace %s has no known services; %s", name, env.scopeHint(ctx, name))
	}
	return err
}

// scopeHint returns the advice for an unknown namespace or project.
func (env *Env) scopeHint(ctx context.Context, name string) string {
	d, _ := env.directory(ctx, "") // only for the hint
	var names []string
	for _, e := range d.All() {
		if e.Life != directory.Gone {
			names = append(names, e.Service.Namespace, cmp.Or(e.Project, e.Service.Namespace))
		}
	}
	return nearest.Hint(name, ordered.Union(names), "list services with: bulkhead mode")
}

// SimilarService returns the name of a deployed service that a name may be a misspelling of, or "".
func (env *Env) SimilarService(name string) string {
	d, _ := env.directory(context.Background(), "") // only for the hint
	var names []string
	for _, e := range d.All() {
		if e.Life != directory.Gone && e.Life != directory.Announced {
			names = append(names, d.Words().Service(e.Service))
		}
	}
	return nearest.Name(name, names)
}

// StoppedServices returns those of some services that do not run, although they are no jobs and are not gone.
func (env *Env) StoppedServices(ctx context.Context, names []string) (out []string) {
	d, _ := env.directory(ctx, env.namespace) // only for a note
	for _, e := range d.All() {
		if e.Life == directory.BetweenRuns && !e.Job && slices.Contains(names, e.Service.String()) {
			out = append(out, e.Service.String())
		}
	}
	return out
}
