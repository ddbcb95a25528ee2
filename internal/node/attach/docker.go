package attach

import (
	"context"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/routine"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// dockerEvery is the interval at which an unreachable dockerd is retried.
	dockerEvery = time.Second
	// maxConcurrentAdoptions limits how many containers are adopted at a time: Compose starts many together.
	maxConcurrentAdoptions = 8
)

// lateDocker is the warning that is shown while Docker containers exist.
const lateDocker = "Docker reports a container only after it starts, so its first packets are not filtered"

// dockerTries are the pauses after which a container is tried again: Docker is slow to answer while it starts many.
var dockerTries = []time.Duration{0, 100 * time.Millisecond, time.Second, 5 * time.Second}

// dockers are the containers of Docker that were adopted.
type dockers struct {
	h  *Handler
	mu sync.Mutex
	of map[string]bool // by id
}

// routineDocker adopts Docker containers until ctx ends. Docker has no hook that runs before a container starts.
func (h *Handler) routineDocker(ctx context.Context) error {
	var routines sync.WaitGroup
	defer routines.Wait()
	room := make(chan struct{}, maxConcurrentAdoptions)
	all := dockers{h: h, of: map[string]bool{}}
	return routine.Every(ctx, dockerEvery, func() {
		look := func() {
			h.health.Warn("docker", "") // it answers now, whatever was before
			routines.Add(1)
			go func() {
				defer routines.Done()
				h.adoptHarmless(ctx, h.findUnprotected(ctx)) // those from before we listened
			}()
		}
		err := h.runtimes.Docker(ctx, look, func(id string, c runtimes.Change) {
			switch c {
			case runtimes.Runs:
				all.note(id, true)
			case runtimes.Ends:
				h.dataplane.Remove(ctx, id, "", "Docker says that it has ended")
				all.note(id, false)
			case runtimes.Starts:
				room <- struct{}{}
				routines.Add(1)
				go func() {
					defer routines.Done()
					defer func() { <-room }()
					all.adopt(ctx, id)
				}()
			}
		})
		text := ""
		if err != nil {
			text = "new Docker containers get no rules: " + err.Error()
		}
		h.health.Warn("docker", text)
	})
}

// adopt puts rules into a container that Docker has started.
func (s *dockers) adopt(ctx context.Context, id string) {
	var err error
	for _, pause := range dockerTries {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		c, ok, asked := s.h.runtimes.DockerContainer(ctx, id)
		if err = asked; err == nil && ok {
			err = s.h.adoptRunning(ctx, c)
		}
		switch {
		case api.HasCode(err, api.BadRequest): // it has ended, or no network that leads here
			s.h.log.Debug("Docker container not adopted", "workload", id, "err", err)
			return
		case err == nil:
			s.note(id, ok)
			return
		}
	}
	s.h.log.Error("Docker container not adopted: it runs without rules", "workload", id, "err", err)
}

// note tracks running containers and shows the warning while there are any.
func (s *dockers) note(id string, runs bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.of, id); runs {
		s.of[id] = true
	}
	text := ""
	if len(s.of) > 0 {
		text = lateDocker
	}
	s.h.health.Warn("docker start", text)
}
