package runtimes

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
)

// dockerd is the client of Docker's API.
type dockerd struct {
	engine
	socket     string
	podman     string      // Podman's socket
	hadPidfile atomic.Bool // dockerd had a pidfile when it last responded
}

// Docker reports the running containers of Docker, calls ready, and then reports each [Change] of a container,
// until dockerd stops. It returns immediately if there is no dockerd.
func (s *Sources) Docker(ctx context.Context, ready func(), notify func(id string, c Change)) error {
	d := s.docker
	if d == nil || d.absent() {
		return nil
	}
	err := d.follow(ctx, func() {
		d.hadPidfile.Store(d.hasPidfile())
		ready()
	}, notify)
	if notThere(err) || errors.Is(err, io.ErrUnexpectedEOF) || ctx.Err() != nil { // it was stopped
		return nil
	}
	return err
}

// absent reports whether dockerd is missing or stopped. It does not connect, because systemd would start a stopped
// dockerd.
func (d *dockerd) absent() bool {
	_, err := os.Stat(d.socket)
	if err != nil || sameSocket(d.socket, d.podman) {
		return true
	}
	return d.hadPidfile.Load() && !d.hasPidfile() // a missing pidfile proves nothing if dockerd writes it elsewhere
}

// hasPidfile checks the default location of the pidfile, beside the socket.
func (d *dockerd) hasPidfile() bool {
	_, err := os.Stat(strings.TrimSuffix(d.socket, ".sock") + ".pid")
	return err == nil
}

// DockerContainer returns a container of Docker, and whether it is running with a network namespace of its own. If it runs
// without one, only Name, Labels and NetworkMode are set.
func (s *Sources) DockerContainer(ctx context.Context, id string) (Container, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	return s.docker.container(ctx, id)
}

// DockerContainers lists the containers of Docker. They have only an ID, a Name, Labels and Docker's NetworkMode.
func (s *Sources) DockerContainers(ctx context.Context) (running, stopped []Container, err error) {
	if s.docker == nil || s.docker.absent() {
		return nil, nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	var list []listed
	_, err = s.docker.get(ctx, "/containers/json?all=1", &list)
	for _, l := range list {
		c := Container{ID: l.ID, Found: Found{Labels: UserLabels(l.Labels)}, NetworkMode: l.HostConfig.NetworkMode}
		for _, name := range l.Names {
			if strings.LastIndex(name, "/") == 0 {
				c.Name = name[1:]
			}
		}
		if l.State == "exited" || l.State == "created" || l.State == "dead" {
			stopped = append(stopped, c)
		} else {
			running = append(running, c)
		}
	}
	return running, stopped, err
}

// DockerStart describes the container that Docker's runtime wrapper sent as the runtimeConfig of an ADD. ok is false for
// the requests of other runtimes. addrs returns the container's addresses.
func DockerStart(runtimeConfig []byte, addrs func() []netip.Addr) (c Container, ok bool) {
	var sent struct{ Docker *inspected }
	err := json.Unmarshal(runtimeConfig, &sent)
	if err != nil || sent.Docker == nil {
		return Container{}, false
	}
	sent.Docker.ResolvConfPath = "" // a request names no file to read
	ports := sent.Docker.HostConfig.PortBindings
	if sent.Docker.HostConfig.PublishAllPorts || ports.leavesChoice() {
		ports = ports.withProxied(addrs())
	}
	found := foundOf(sent.Docker.facts(), nil)
	found.Source = "docker"
	found.ImagePending = sent.Docker.Inherited == nil && len(sent.Docker.Config.Labels) > 0
	c = sent.Docker.describe(found, ports)
	if sent.Docker.HasBeenStartedBefore {
		c.RestartOf = sent.Docker.Created
	}
	if sent.Docker.HostConfig.NetworkMode == "none" && len(addrs()) == 0 {
		c.NetworkMode = "none"
	}
	return c, true
}

// DockerIdentify asks Docker for the image of a container for which [DockerStart] has set ImagePending. ok is false if the
// request does not have the image's ID, as that of an earlier wrapper.
func (s *Sources) DockerIdentify(ctx context.Context, runtimeConfig []byte) (found Found, ok bool) {
	var sent struct{ Docker inspected }
	if json.Unmarshal(runtimeConfig, &sent) != nil || sent.Docker.Image == "" || s.docker == nil {
		return Found{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	return s.docker.identify(ctx, sent.Docker.facts(), sent.Docker.Image), true
}

// Addresses returns the addresses that Podman or Docker assigned to a container, and whether either knows it.
func (s *Sources) Addresses(ctx context.Context, id string) ([]netip.Addr, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	var errs []error
	for _, e := range s.engines {
		addrs, known, err := e.addresses(ctx, id)
		if known {
			return addrs, true, nil
		}
		if !notThere(err) {
			errs = append(errs, err)
		}
	}
	return nil, false, errors.Join(errs...)
}

// sameSocket reports whether Docker's socket is a link to Podman's, as with the package podman-docker.
func sameSocket(docker, podman string) bool {
	dockerTarget, dockerErr := filepath.EvalSymlinks(docker)
	podmanTarget, podmanErr := filepath.EvalSymlinks(podman)
	return dockerErr == nil && podmanErr == nil && dockerTarget == podmanTarget
}
