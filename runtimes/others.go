package runtimes

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"
)

// netnsDir is where Podman mounts its network namespaces.
const netnsDir = "/run/netns"

// startWait is the longest expected delay between the creation of a Podman container's network and its start.
const startWait = 20 * time.Second

// podmanList caches Podman's containers. Each query starts Podman's service for five seconds, so it is repeated only
// when network namespaces change, and once more after startWait.
type podmanList struct {
	mu    sync.Mutex
	stamp time.Time // modification time of netnsDir at the last query
	asked time.Time // time of the last query
	list  []Container
}

// engineContainers lists the running containers of Podman and Docker whose ID is not known.
func (s *Sources) engineContainers(ctx context.Context, known func(id string) bool) ([]Container, error) {
	var out []Container
	var errs []error
	for _, e := range s.engines {
		if e.name == "docker" && s.docker.absent() {
			continue
		}
		list, err := s.listEngine(ctx, e, known)
		out = append(out, list...)
		if !notThere(err) {
			errs = append(errs, err)
		}
	}
	return out, errors.Join(errs...)
}

// listEngine lists the running containers of one engine whose ID is not known.
func (s *Sources) listEngine(ctx context.Context, e engine, known func(id string) bool) ([]Container, error) {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	if e.name == "podman" {
		return s.podman.others(ctx, e, known)
	}
	return e.others(ctx, known)
}

// others is like [engine.others], but queries Podman only if the cached list may be outdated.
func (p *podmanList) others(ctx context.Context, e engine, known func(id string) bool) ([]Container, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	info, err := os.Stat(netnsDir)
	if err != nil {
		return nil, nil // Podman has not created a network since the node booted
	}
	namespacesChanged := !info.ModTime().Equal(p.stamp)
	recheckAt := info.ModTime().Add(startWait)
	recheckDue := p.asked.Before(recheckAt) && time.Now().After(recheckAt)
	if namespacesChanged || recheckDue {
		list, err := e.others(ctx, known)
		if err != nil {
			return nil, err
		}
		for i, c := range list { // the event log has the name of a pod
			found, logged, err := podman{e.client}.ask(ctx, c.ID)
			if err == nil && logged {
				found.Source = e.name
				list[i].Found = found
			}
		}
		p.stamp = info.ModTime()
		p.asked = time.Now()
		p.list = list
	}
	return slices.DeleteFunc(slices.Clone(p.list), func(c Container) bool { return known(c.ID) }), nil
}
