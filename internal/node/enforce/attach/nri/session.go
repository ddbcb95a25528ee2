package nri

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/containerd/nri/pkg/api"
)

// maxAnswerTime limits an answer also if the runtime would wait longer, because all other pods of the node wait too.
const maxAnswerTime = 10 * time.Second

// The shares of the runtime's timeout that a Handler gets. The rest is for a busy node to deliver the request and the
// answer. A release gets little, because it decides nothing, and the runtime drops the plugin after any late answer.
const (
	admitShare   = 0.75
	releaseShare = 0.25
)

// session passes the events of one connection to a Handler. Its exported methods are called by the library.
type session struct {
	handler    Handler
	configure  sync.Once
	configured chan struct{}
	lost       <-chan struct{} // closed when the connection has ended
	runtime    string          // valid once configured is closed

	mu    sync.RWMutex // events hold it for reading
	ended bool
}

var errEnded = errors.New("bulkheadd is disconnecting; try again later")

// end waits for the events in progress, and refuses later ones.
func (s *session) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
}

// handle calls f with a share of the runtime's timeout.
func (s *session) handle(ctx context.Context, share float64, f func(context.Context) error) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.ended {
		return errEnded
	}
	timeout := api.DefaultPluginRequestTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = time.Until(deadline)
	}
	ctx, cancel := context.WithTimeout(ctx, min(time.Duration(float64(timeout)*share), maxAnswerTime))
	defer cancel()
	return f(ctx)
}

// Configure subscribes to all events that session has a method for.
func (s *session) Configure(_ context.Context, _, runtime, _ string) (api.EventMask, error) {
	s.configure.Do(func() {
		s.runtime = runtime
		close(s.configured)
	})
	return 0, nil
}

// Synchronize completes the registration. The runtime holds back new pods until it returns.
func (s *session) Synchronize(ctx context.Context, pods []*api.PodSandbox, containers []*api.Container) ([]*api.ContainerUpdate, error) {
	return nil, s.handle(ctx, admitShare, func(context.Context) error {
		s.handler.Connected(s.runtime, existingPods(s.runtime, pods, containers))
		return nil
	})
}

// RunPodSandbox admits a pod whose network was just set up.
func (s *session) RunPodSandbox(ctx context.Context, sandbox *api.PodSandbox) error {
	return s.handle(ctx, admitShare, func(ctx context.Context) error {
		if pod := podOf(s.runtime, sandbox); !pod.HostNetwork {
			return s.handler.Admit(ctx, pod)
		}
		return nil
	})
}

// CreateContainer admits a pod that was created before the connection. The runtime's required_plugins holds back only
// containers, so such a pod must get its rules here.
func (s *session) CreateContainer(ctx context.Context, sandbox *api.PodSandbox, _ *api.Container) (
	*api.ContainerAdjustment, []*api.ContainerUpdate, error) {
	return nil, nil, s.RunPodSandbox(ctx, sandbox)
}

// StartContainer admits a pod whose container was created before the connection. CRI-O waits for the answer, but
// ignores a refusal.
func (s *session) StartContainer(ctx context.Context, sandbox *api.PodSandbox, _ *api.Container) error {
	return s.RunPodSandbox(ctx, sandbox)
}

// StopPodSandbox releases a pod.
func (s *session) StopPodSandbox(ctx context.Context, sandbox *api.PodSandbox) error {
	return s.handle(ctx, releaseShare, func(ctx context.Context) error {
		s.handler.Release(ctx, sandbox.GetId())
		return nil
	})
}

// RemovePodSandbox releases a pod that was removed without being stopped.
func (s *session) RemovePodSandbox(ctx context.Context, sandbox *api.PodSandbox) error {
	return s.StopPodSandbox(ctx, sandbox)
}
