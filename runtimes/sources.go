package runtimes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"time"
)

// answerWait limits one query of a runtime. It normally takes 2 to 80 ms, but longer on a loaded machine or when
// systemd first starts Podman's service. A query that times out leaves a container without labels, and so in the wrong
// service. The limit is therefore generous, but well below the ten seconds that a CNI ADD may take. Tests change it.
var answerWait = 2 * time.Second

// maxID limits the length of an ID, in bytes. Runtimes use 64 hex digits, and nerdctl adds a prefix.
const maxID = 256

// latePauses are the delays between the attempts of [Sources.Await].
var latePauses = []time.Duration{250 * time.Millisecond, time.Second, 4 * time.Second, 15 * time.Second, time.Minute}

// Config names the sockets of the runtimes. An empty path disables a runtime.
type Config struct {
	Containerd string // gRPC; usually /run/containerd/containerd.sock
	Podman     string // REST of `podman system service`; usually /run/podman/podman.sock
	Docker     string // API of dockerd; usually /run/docker.sock
	CRIO       string // gRPC; usually /run/crio/crio.sock
}

// Found is a runtime's description of a container.
type Found struct {
	Labels    map[string]string // without the runtime's internal labels; nil if there are none
	Namespace string            // of the pod; empty if the runtime has no namespaces
	Name      string            // of the pod or container; "" when it has none
	Source    string            // the runtime, such as "containerd"; empty if none knows the container

	// These fields identify a container whose name changes with each run.
	NomadLabels  map[string]string // the job and group of a Nomad task
	UnnamedImage string            // the image of a temporary container whose name Docker made up

	// These fields describe the image of a container of Docker, Podman or nerdctl. Labels lists those that come from it.
	Repository    string            // its reference, without the tag
	IgnoredLabels map[string]string // its labels that only the creator of a container may set; Labels lacks them
	ImagePending  bool              // the engine has not described it, so its labels count as the container's for now
}

// Sources are the runtimes of a node.
type Sources struct {
	sources []source
	cri     []podRuntime // list the running pods
	engines []engine     // report the networks of a container
	docker  *dockerd     // nil if disabled
	podman  podmanList
}

// source is a runtime that can be queried for labels. known is false if it does not know the ID.
type source struct {
	name, socket string
	ask          func(ctx context.Context, id string) (found Found, known bool, err error)
}

func (s source) present() bool {
	_, err := os.Stat(s.socket)
	return err == nil
}

// New creates Sources. It connects only when queried.
func New(cfg Config) *Sources {
	s := &Sources{}
	if cfg.Containerd != "" {
		s.AddContainerds(cfg.Containerd)
	}
	if cfg.CRIO != "" {
		s.cri = append(s.cri, podRuntime{"cri-o", cfg.CRIO})
	}
	if cfg.Podman != "" {
		s.sources = append(s.sources, source{"podman", cfg.Podman, newPodman(cfg.Podman).ask})
		s.engines = append(s.engines, engine{"podman", dialer(cfg.Podman)})
	}
	if cfg.Docker != "" {
		e := engine{"docker", dialer(cfg.Docker)}
		s.engines = append(s.engines, e)
		s.docker = &dockerd{engine: e, socket: cfg.Docker, podman: cfg.Podman}
	}
	return s
}

// AddContainerds adds sockets of containerd to the one in [Config]. Call it before the first query.
func (s *Sources) AddContainerds(sockets ...string) {
	for _, socket := range sockets {
		s.sources = append(s.sources, source{"containerd", socket, containerd{socket}.ask})
		s.cri = append(s.cri, podRuntime{"containerd", socket})
	}
}

// Labels queries all runtimes concurrently and returns the first description of a container. It is safe to call during
// a CNI ADD, and takes at most 2 s. Source is empty if no runtime knows the container.
//
// It fails if no runtime knows the container and at least one did not respond, so a retry may succeed.
func (s *Sources) Labels(ctx context.Context, containerID string) (Found, error) {
	if len(s.sources) == 0 {
		return Found{}, nil
	}
	if containerID == "" || len(containerID) > maxID {
		return Found{}, fmt.Errorf("container id of %d bytes: want 1 to %d", len(containerID), maxID)
	}
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel() // cancels the slower queries
	type answer struct {
		found Found
		known bool
		err   error
	}
	answers := make(chan answer, len(s.sources)) // no sender blocks
	for _, src := range s.sources {
		go func() {
			f, known, err := src.ask(ctx, containerID)
			if err != nil {
				err = fmt.Errorf("ask %s for container %s: %w", src.name, containerID, err)
			}
			f.Source = src.name
			answers <- answer{f, known, err}
		}()
	}
	var errs []error
	for range s.sources {
		a := <-answers // each query ends with ctx
		if a.known {
			return a.found, nil
		}
		errs = append(errs, a.err)
	}
	return Found{}, errors.Join(errs...)
}

// LabelsOfStarted is like Labels, but also inspects the container, which works when Podman's event log is disabled or
// was lost in a reboot. Do not call it during an ADD: Podman holds the container's lock then.
func (s *Sources) LabelsOfStarted(ctx context.Context, containerID string) (Found, error) {
	found, err := s.Labels(ctx, containerID)
	if found.Source != "" {
		return found, err
	}
	c, running, inspectErr := s.PodmanContainer(ctx, containerID)
	if running {
		return c.Found, nil
	}
	if err == nil && !notThere(inspectErr) {
		err = inspectErr
	}
	return Found{}, err
}

// Inspect is like LabelsOfStarted, but also asks Docker.
func (s *Sources) Inspect(ctx context.Context, containerID string) (Found, error) {
	if s.docker != nil && !s.docker.absent() {
		c, running, err := s.DockerContainer(ctx, containerID)
		if running || err != nil && !notThere(err) {
			return c.Found, err
		}
	}
	return s.LabelsOfStarted(ctx, containerID)
}

// Await retries the query for a container that no runtime knew, with growing pauses over 80 s, and then once a minute
// while a runtime fails. It returns false if ctx ends, no runtime knows the container, or no runtime has a socket.
func (s *Sources) Await(ctx context.Context, containerID string) (Found, bool) {
	if !slices.ContainsFunc(s.sources, source.present) {
		return Found{}, false
	}
	var err error // of the latest attempt; it is not returned, because the caller has already reported the first failure
	for n := 0; n < len(latePauses) || err != nil; n++ {
		select {
		case <-ctx.Done():
			return Found{}, false
		case <-time.After(latePauses[min(n, len(latePauses)-1)]):
		}
		var f Found
		f, err = s.Labels(ctx, containerID)
		if err == nil && f.Source != "" {
			return f, true
		}
	}
	return Found{}, false
}

// notThere reports whether nothing listens on a socket, which means that the runtime is not in use on this node.
func notThere(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}
