package attach

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/docker"
	"github.com/bulkhead-firewall/bulkhead/internal/model/restart"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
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
	n.byID[id] = runtimes.Container{Found: runtimes.Found{Name: c.Name, Labels: c.Labels}, NetworkMode: c.NetworkMode}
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

// sharers returns the sorted names of the containers that use the network of a container.
func (n *networkless) sharers(id, name string) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var sharers []string
	for _, c := range n.byID {
		if c.NetworkMode == "container:"+id || c.NetworkMode == "container:"+name {
			sharers = append(sharers, c.Name)
		}
	}
	slices.Sort(sharers)
	return sharers
}

// Sharers returns the names of the containers of Docker that use the network of each workload of a view, by its ID.
func (h *Handler) Sharers(view *identity.View) map[string][]string {
	n := &h.docker.networkless
	n.mu.Lock()
	defer n.mu.Unlock()
	return sharersByOwner(view, maps.Values(n.byID))
}

// PodmanSharers is like [Handler.Sharers] for Podman. It starts Podman's service.
func (h *Handler) PodmanSharers(ctx context.Context, view *identity.View) map[string][]string {
	list, _ := h.runtimes.PodmanSharers(ctx, h.isAttached) // the search for containers without rules reports a failure
	return sharersByOwner(view, slices.Values(list))
}

func sharersByOwner(view *identity.View, containers iter.Seq[runtimes.Container]) map[string][]string {
	out := map[string][]string{}
	for c := range containers {
		owner, shares := strings.CutPrefix(c.NetworkMode, "container:")
		if w := cmp.Or(view.Workload(owner), view.Find(policy.DefaultNamespace, owner)); shares && w != nil {
			out[w.ID] = ordered.Union(out[w.ID], directory.SharerNames(c.Name, c.Labels))
		}
	}
	return out
}

// Describe adds the facts about a workload's engine to an API row.
func (h *Handler) Describe(row *api.Workload) {
	if w := h.dataplane.Lookup(row.ID); w != nil && w.Record().Engine == fromDocker {
		row.Engine = fromDocker
		row.Restart = restart.Command(restart.Container{
			Engine:  restart.Docker,
			Name:    row.Name,
			Labels:  row.Labels,
			Sharers: h.docker.networkless.sharers(row.ID, row.Name),
		})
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
