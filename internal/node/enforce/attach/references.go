package attach

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// referencesAge is how long references are reused while the same containers run.
	referencesAge = 30 * time.Second
	// referencesWait limits the inspection of all containers.
	referencesWait = 3 * time.Second
)

// referenceCache has all that is kept of the settings of containers.
type referenceCache struct {
	mu   sync.Mutex
	ids  []string // of the workloads when it was read, sorted
	read time.Time
	list []declared.Reference
	err  error
}

// References returns the servers that the containers of Docker and Podman name. It is partial if there is an error.
func (h *Handler) References(ctx context.Context) ([]declared.Reference, error) {
	view := h.index.View()
	var ids []string
	for _, w := range view.Workloads {
		if w.Local && w.ServiceAccount == (identity.Account{}) { // a pod's settings come from Kubernetes
			ids = append(ids, w.ID)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}

	c := &h.references
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.read) > referencesAge || !slices.Equal(ids, c.ids) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), referencesWait) // later callers share the result
		defer cancel()
		var settings []runtimes.Settings
		settings, c.err = h.runtimes.Settings(ctx)
		c.list = declared.ReadContainers(containersOf(settings, view)).Facts()
		c.ids = ids
		c.read = time.Now()
	}
	return c.list, c.err
}

// containersOf describes the containers that are workloads, or that share the network of one.
func containersOf(settings []runtimes.Settings, view *identity.View) (out []declared.Container) {
	for _, s := range settings {
		owner := s
		if ref, shares := strings.CutPrefix(s.HostConfig.NetworkMode, "container:"); shares {
			if i := slices.IndexFunc(settings, func(o runtimes.Settings) bool { return o.ID == ref || o.Name == "/"+ref }); i >= 0 {
				owner = settings[i]
			}
		}
		w := view.Workload(owner.ID)
		if w == nil || w.HostNetwork {
			continue
		}

		c := declared.Container{
			Service: w.Service,
			Hosts:   []string{strings.TrimPrefix(owner.Name, "/"), owner.Config.Hostname},
			Aliases: pairs(owner.HostConfig.ExtraHosts, ":"),
			Image:   s.Config.Image,
			Labels:  s.Config.Labels,
			Command: append([]string{s.Path}, s.Args...),
			Env:     pairs(s.Config.Env, "="),
		}
		for _, a := range w.Addrs {
			c.Hosts = append(c.Hosts, a.String())
		}
		for name, network := range owner.NetworkSettings.Networks {
			c.Networks = append(c.Networks, name)
			c.Hosts = append(c.Hosts, network.Aliases...)
			for _, link := range network.Links {
				target, alias, _ := strings.Cut(link, ":")
				c.Aliases[alias] = target
			}
		}
		out = append(out, c)
	}
	return out
}

func pairs(list []string, separator string) map[string]string {
	out := map[string]string{}
	for _, item := range list {
		name, value, _ := strings.Cut(item, separator)
		out[name] = value
	}
	return out
}
