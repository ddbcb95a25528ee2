package attach

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// Docker's runtime wrapper attaches a container before it starts. Docker's events cover containers that have another
// runtime, and complete the others with what Docker knows only after the start.

const (
	// dockerEvery is the interval at which an unreachable dockerd, or a failed adoption, is retried.
	dockerEvery = time.Second
	// maxDockerTries limits the attempts for one event. Afterwards the search for unprotected containers takes over.
	maxDockerTries = 5
	// maxDockerQueue limits the containers that wait to be inspected.
	maxDockerQueue = 4096
	// dockerSinceFile, in the state directory, holds the start time of the first daemon that found Docker.
	dockerSinceFile = "docker-since"
)

// lateDocker is the warning that is shown while containers exist that Docker started without the wrapper.
const lateDocker = "Docker started containers without waiting for their rules, so the first packets of %s were not filtered; " +
	"bulkhead doctor checks whether the next start waits for rules"

// dockerEvents is the state of Docker's event stream.
type dockerEvents struct {
	wake        chan struct{}
	networkless networkless

	mu        sync.Mutex
	connected time.Time              // when dockerd began to respond; zero while it does not
	queue     map[string]dockerEvent // by container ID
}

// dockerEvent is a container that has to be inspected.
type dockerEvent struct {
	started       bool // false if it was running when the stream began
	onlyConnected bool // the only event was a new network, which every start has too
	tries         int
}

// put queues an event, merged with an earlier one of the same container. It drops the event if the queue is full or the
// event has no tries left.
func (d *dockerEvents) put(id string, e dockerEvent) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.queue == nil {
		d.queue = map[string]dockerEvent{}
	}
	if len(d.queue) < maxDockerQueue && e.tries < maxDockerTries {
		earlier, queued := d.queue[id]
		e.started = e.started || earlier.started
		if queued && !earlier.onlyConnected {
			e.onlyConnected = false
		}
		d.queue[id] = e
	}
}

func (d *dockerEvents) take() map[string]dockerEvent {
	d.mu.Lock()
	defer d.mu.Unlock()
	queue := d.queue
	d.queue = nil
	return queue
}

func (d *dockerEvents) setConnected(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.connected = t
}

func (d *dockerEvents) isConnected() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.connected.IsZero()
}

// DockerWasStarting reports whether dockerd did not respond yet at a time. While it starts, it renews the NAT rules of
// its resolver in each running container.
func (h *Handler) DockerWasStarting(t time.Time) bool {
	if _, err := os.Stat(h.cfg.Docker); err != nil { // dockerd creates its socket first
		return false
	}
	h.docker.mu.Lock()
	defer h.docker.mu.Unlock()
	return h.docker.connected.IsZero() || t.Before(h.docker.connected)
}

// followDocker receives Docker's events until ctx ends.
func (h *Handler) followDocker(ctx context.Context) error {
	ready := func() {
		h.health.Warn("docker", "")
		h.recordDockerSince()
		h.docker.setConnected(time.Now())
		routine.Wake(h.docker.wake)
	}
	return routine.Every(ctx, dockerEvery, func() {
		err := h.runtimes.Docker(ctx, ready, func(id string, c runtimes.Change) {
			switch c {
			case runtimes.Runs:
				h.docker.put(id, dockerEvent{})
				return // ready wakes the routine once all running containers are queued
			case runtimes.Starts:
				h.docker.put(id, dockerEvent{started: true})
			case runtimes.Connects:
				h.dataplane.NoteRewired(id)
				h.docker.put(id, dockerEvent{onlyConnected: true})
			case runtimes.Ends:
				h.docker.networkless.set(id, runtimes.Container{}) // removes the entry
				h.removeEnded(ctx, id)
			}
			routine.Wake(h.docker.wake)
		})
		h.docker.setConnected(time.Time{})
		h.docker.networkless.clear()
		h.health.WarnIf("docker", err != nil, "new Docker containers get no rules unless they start through Bulkhead's runtime: %v", err)
	})
}

// removeEnded removes the workload of a container whose process has ended. The same ID may be running again already.
func (h *Handler) removeEnded(ctx context.Context, id string) {
	if h.dataplane.Lookup(id) != nil && !h.isAttached(id) {
		h.dataplane.Remove(ctx, id, "", "its process has ended")
	}
}

// routineDocker processes the queued events until ctx ends.
func (h *Handler) routineDocker(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.docker.wake:
		case <-retry:
		}
		failed := h.adoptDocker(ctx)
		for id, e := range failed {
			e.tries++
			h.docker.put(id, e)
		}
		retry = nil
		if len(failed) > 0 {
			retry = time.After(dockerEvery)
		}
		h.warnLateDocker()
	}
}

// adoptDocker adopts the queued containers together, and returns the events to retry.
func (h *Handler) adoptDocker(ctx context.Context) (failed map[string]dockerEvent) {
	found, events, failed := h.inspectQueued(ctx)
	var list []adoption
	installed := sync.OnceValue(func() time.Time { return h.installedAt(ctx) })
	for _, id := range slices.Sorted(maps.Keys(found)) {
		switch c := found[id]; {
		case h.isAttached(id):
			h.refresh(c)
		case events[id].started || h.startedAfterInstallation(c, installed):
			list = append(list, adoption{Container: c, justStarted: events[id].started})
		default:
			routine.Wake(h.rescan) // rules might close its connections
		}
	}
	errs := h.adoptAll(ctx, list)
	for i, err := range errs {
		id := list[i].ID
		switch {
		case api.HasCode(err, api.BadRequest): // it has ended, or has no network that leads here
			h.log.Debug("Docker container not adopted", "workload", id, "err", err)
		case err != nil:
			h.log.Error("Docker container not adopted: it runs without rules", "workload", id, "err", err)
			failed[id] = events[id]
		}
	}
	return failed
}

// inspectQueued inspects the queued containers. It takes the queue a second time, because the peers of a container often
// start at the same moment.
func (h *Handler) inspectQueued(ctx context.Context) (found map[string]runtimes.Container, events, failed map[string]dockerEvent) {
	found = map[string]runtimes.Container{}
	events = map[string]dockerEvent{}
	failed = map[string]dockerEvent{}
	const rounds = 2
	for range rounds {
		for id, e := range h.docker.take() {
			if e.onlyConnected && !h.docker.networkless.has(id) { // SyncNetworks follows the networks of workloads
				continue
			}
			if e.onlyConnected { // its first network counts as its start, because its traffic begins now
				e.started = true
			}
			events[id] = e
			c, runs, err := h.runtimes.DockerContainer(ctx, id)
			if err != nil {
				h.log.Debug("Docker container not inspected", "workload", id, "err", err)
				failed[id] = e
				continue
			}
			h.docker.networkless.set(id, c)
			if runs {
				found[id] = c
			}
		}
	}
	return found, events, failed
}

// refresh updates an attached container with the host ports that Docker chose, and with the facts that an earlier release
// did not store.
func (h *Handler) refresh(c runtimes.Container) {
	w := h.dataplane.Lookup(c.ID)
	if w == nil || w.Record().NetNS != c.NetNS {
		return
	}
	h.dataplane.Update(w, "Docker", func(r *store.Workload) bool {
		before := *r
		describeByEngine(r, c)
		r.RuntimeLabels = h.withNameLabel(r.Namespace, r.Name, r.RuntimeLabels)
		return r.Engine != before.Engine || !slices.Equal(r.HostResolvers, before.HostResolvers) ||
			!slices.Equal(r.Published, before.Published) || !maps.Equal(r.RuntimeLabels, before.RuntimeLabels)
	})
}

// warnLateDocker names the containers that started without rules. That is expected of those that preceded the installation.
func (h *Handler) warnLateDocker() {
	installed := h.dockerSince()
	late := h.nameWorkloads(func(r store.Workload) bool {
		isOlder := !r.JustStarted && !r.Started.IsZero() && r.Started.Before(installed)
		return r.Engine == fromDocker && !r.StartSeen && !isOlder
	})
	h.health.WarnIf("docker start", late != "", lateDocker, late)
}

// nameWorkloads names the first workload that matches and counts the others. It returns "" if none does.
func (h *Handler) nameWorkloads(match func(store.Workload) bool) string {
	var list []dataplane.Workload
	for _, w := range h.dataplane.Workloads() {
		if match(w.Record()) {
			list = append(list, w)
		}
	}
	switch len(list) {
	case 0:
		return ""
	case 1:
		return list[0].String()
	}
	return fmt.Sprintf("%s and %d more", list[0], len(list)-1)
}

// dockerSince returns the time from which Docker's containers are expected to have rules.
func (h *Handler) dockerSince() time.Time {
	text, _ := os.ReadFile(filepath.Join(h.cfg.StateDir, dockerSinceFile)) // a missing file does not parse
	since, err := time.Parse(time.RFC3339Nano, strings.TrimSpace(string(text)))
	if err == nil && since.Before(h.health.StartTime()) {
		return since
	}
	return h.health.StartTime()
}

func (h *Handler) recordDockerSince() {
	text := h.dockerSince().Format(time.RFC3339Nano) + "\n"
	if err := atomicfile.Write(filepath.Join(h.cfg.StateDir, dockerSinceFile), []byte(text), 0o600); err != nil {
		h.log.Warn("time of the installation not stored", "err", err)
	}
}
