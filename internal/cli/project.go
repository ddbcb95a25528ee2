package cli

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	// projectMaxAge is how long the services of a project are cached, which matters to commands that keep running.
	projectMaxAge = 2 * time.Second
	projectWait   = 10 * time.Second
)

// ServicesIn returns the services of a namespace. If no service has that namespace, the name selects a Compose project,
// Swarm stack or Nomad job.
func ServicesIn(modes []api.ServiceMode, name string) []string {
	var ofNamespace, ofProject []string
	for _, m := range modes {
		if strings.HasPrefix(m.Service, name+"/") {
			ofNamespace = append(ofNamespace, m.Service)
		} else if m.Project == name && name != "" {
			ofProject = append(ofProject, m.Service)
		}
	}
	if len(ofNamespace) > 0 {
		return ofNamespace
	}
	return ofProject
}

// projectCache stores the services of a host with their projects.
type projectCache struct {
	mu       sync.Mutex
	read     time.Time
	modes    []api.ServiceMode
	services map[string][]string // by the projects that the command line names
}

// ProjectServices returns the services of the project that --namespace names, or nil if it names none.
func (env *Env) ProjectServices() []string { return env.servicesOfProject(env.namespace) }

// IgnoreProjects makes NAMESPACE/NAME independent of the daemon, for a command that works on files. Only --namespace
// still selects a project.
func (env *Env) IgnoreProjects() { env.noProjects = true }

func (env *Env) servicesOfProject(project string) []string {
	if env.Kube != nil || project == "" || project == "default" || (env.noProjects && project != env.namespace) {
		return nil
	}
	c := &env.project
	c.mu.Lock()
	defer c.mu.Unlock()

	if time.Since(c.read) > projectMaxAge {
		ctx, cancel := context.WithTimeout(context.Background(), projectWait)
		defer cancel()
		client := env.RawClient()
		defer client.Close()
		if modes, err := client.Modes(ctx); err == nil { // otherwise the command's own request reports the error
			c.modes = modes
		}
		c.read, c.services = time.Now(), map[string][]string{}
	}

	if _, cached := c.services[project]; !cached {
		// If the name selects a namespace instead of a project, no service remains.
		inNamespace := func(service string) bool { return strings.HasPrefix(service, project+"/") }
		c.services[project] = slices.DeleteFunc(ServicesIn(c.modes, project), inNamespace)
	}
	return c.services[project]
}

// resolveProject returns the service that PROJECT/NAME stands for, and any other name unchanged. NAME may omit the
// project's prefix, so that "shop/db" finds "default/shop-db".
func (env *Env) resolveProject(qualified string) string {
	project, name, found := strings.Cut(qualified, "/")
	if !found {
		return qualified
	}
	candidates := []string{name, project + "-" + name, project + "_" + name, project + "." + name}
	for _, s := range env.servicesOfProject(project) {
		if _, full, _ := strings.Cut(s, "/"); slices.Contains(candidates, full) {
			return s
		}
	}
	return qualified
}
