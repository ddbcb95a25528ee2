package attach

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/docker"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// networkless has the running containers of Docker that have no network of their own. One may be connected later, or be
// cut off by the restart of another. It has at most maxDockerQueue entries.
type networkless struct {
	mu   sync.Mutex
	byID map[string]runtimes.Container
}

// set adds a container, or removes it if its NetworkMode is empty.
func (n *networkless) set(id string, c runtimes.Container) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.byID, id)
	if c.NetworkMode == "" || len(n.byID) >= maxDockerQueue {
		return
	}
	if n.byID == nil {
		n.byID = map[string]runtimes.Container{}
	}
	n.byID[id] = runtimes.Container{ID: id, Found: runtimes.Found{Name: c.Name, Labels: c.Labels}, NetworkMode: c.NetworkMode}
}

func (n *networkless) has(id string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, found := n.byID[id]
	return found
}

func (n *networkless) clear() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.byID = nil
}

func (n *networkless) list() []runtimes.Container {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.byID))
}

// Sharers returns the names of the containers of Docker that use the network of each workload of a view, by its ID.
func (h *Handler) Sharers(view *identity.View) map[string][]string {
	return sharersByOwner(view, h.docker.networkless.list())
}

// PodmanSharers is like [Handler.Sharers] for Podman. It starts Podman's service.
func (h *Handler) PodmanSharers(ctx context.Context, view *identity.View) map[string][]string {
	list, _ := h.runtimes.PodmanSharers(ctx, h.isAttached) // the search for containers without rules reports a failure
	return sharersByOwner(view, list)
}

func sharersByOwner(view *identity.View, containers []runtimes.Container) map[string][]string {
	out := map[string][]string{}
	for _, c := range containers {
		owner, shares := strings.CutPrefix(c.NetworkMode, "container:")
		if w := cmp.Or(view.Workload(owner), view.Find(policy.DefaultNamespace, owner)); shares && w != nil {
			out[w.ID] = ordered.Union(out[w.ID], directory.SharerNames(c.Name, c.Labels))
		}
	}
	return out
}

// Describer returns a function that adds the facts about a workload's engine to an API row. It serves one request.
func (h *Handler) Describer(ctx context.Context) func(*api.Workload) {
	advise := h.dockerAdvisor(ctx)
	return func(row *api.Workload) {
		if w := h.dataplane.Lookup(row.ID); w != nil && w.Record().Engine == fromDocker {
			row.Engine = fromDocker
			row.Restart, row.Recreation = advise(restart.Member{ID: row.ID, Name: row.Name, Labels: row.Labels})
		}
	}
}

// advisor returns the command that restarts a container of Docker, and how Compose would recreate it.
type advisor func(restart.Member) (command string, recreation *api.Recreation)

// dockerAdvisor returns an advisor that lists Docker's containers at its first call. The events of a daemon that has just
// started do not show all shared networks yet, and a command that omits a sharer cuts that off.
func (h *Handler) dockerAdvisor(ctx context.Context) advisor {
	present := sync.OnceValues(func() (*restart.Host, error) {
		running, stopped, err := h.runtimes.DockerContainers(ctx)
		if err != nil {
			h.log.Debug("Docker's containers not listed", "err", err)
			running = h.docker.networkless.list()
		}
		members := make([]restart.Member, len(running)+len(stopped))
		for i, c := range slices.Concat(running, stopped) {
			members[i] = restart.Member{ID: c.ID, Name: c.Name, Labels: c.Labels, Stopped: i >= len(running)}
			if owner, shares := strings.CutPrefix(c.NetworkMode, "container:"); shares {
				members[i].Needs = []string{owner}
			}
		}
		return restart.NewHost(members), err
	})

	return func(m restart.Member) (string, *api.Recreation) {
		host, err := present()
		command := restart.Command(restart.Container{Engine: restart.Docker, Name: m.Name, Labels: m.Labels, Sharers: host.Sharers(m)})
		if err != nil { // the events do not give the number of replicas
			return command, nil
		}
		return command, host.Recreation(m)
	}
}

// refusedPause delays the next attempt after a refused container did not start, as when bulkhead-cni keeps crashing.
const refusedPause = 10 * time.Second

// routineRefused starts the containers that Docker could not restart because the daemon was down or bulkhead-cni crashed,
// until ctx ends.
func (h *Handler) routineRefused(ctx context.Context) error {
	return routine.Every(ctx, dockerEvery, func() {
		if !h.docker.isConnected() || h.dataplane.Ready() != nil {
			return
		}
		err := docker.StartRefused(ctx, h.cfg.Docker, h.cfg.Socket, func(name string) {
			h.log.Info("container started", "workload", name, "reason", "its restart had been refused")
		})
		if err != nil {
			h.log.Error("refused container not started", "err", err)
			routine.Sleep(ctx, refusedPause)
		}
	})
}
