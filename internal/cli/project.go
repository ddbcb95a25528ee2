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

// projectCache stores the services that --namespace selects on a host.
type projectCache struct {
	mu       sync.Mutex
	read     time.Time
	services []string
}

// ProjectServices returns the services of the project that --namespace names, or nil if it names none.
func (env *Env) ProjectServices() []string {
	if env.Kube != nil || env.namespace == "" {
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
			// If the name selects a namespace instead of a project, no service remains.
			inNamespace := func(service string) bool { return strings.HasPrefix(service, env.namespace+"/") }
			c.services = slices.DeleteFunc(ServicesIn(modes, env.namespace), inNamespace)
		}
		c.read = time.Now()
	}
	return c.services
}

// projectService looks up a service of the selected project by name. The name may omit the project's prefix, so that
// "db" finds "shop-db" in the project "shop".
func (env *Env) projectService(name string) (string, bool) {
	candidates := []string{name, env.namespace + "-" + name, env.namespace + "_" + name, env.namespace + "." + name}
	for _, s := range env.ProjectServices() {
		_, full, _ := strings.Cut(s, "/")
		if slices.Contains(candidates, full) {
			return s, true
		}
	}
	return "", false
}
