package nri

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/nri/pkg/api"
	"github.com/containerd/nri/pkg/net/multiplex"
	"github.com/containerd/ttrpc"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// mute is a runtime that accepts a registration, and never configures the plugin.
type mute struct {
	api.RuntimeService
}

func (mute) RegisterPlugin(context.Context, *api.RegisterPluginRequest) (*api.Empty, error) {
	return &api.Empty{}, nil
}

// unreached is a Handler that gets no event.
type unreached struct{ Handler }

func (unreached) FailsClosed() bool { return true }

func serveRuntime(t *testing.T, conn net.Conn, runtime api.RuntimeService) {
	mux := multiplex.Multiplex(conn)
	t.Cleanup(func() { mux.Close() })
	listener, err := mux.Listen(multiplex.RuntimeServiceConn)
	if err != nil {
		t.Fatal(err)
	}
	server, err := ttrpc.NewServer()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	api.RegisterRuntimeService(server, runtime)
	go func() { _ = server.Serve(t.Context(), listener) }() // until it is closed
}

func TestRuntimeThatNeverConfigures(t *testing.T) {
	plugin, runtime := net.Pipe()
	serveRuntime(t, runtime, mute{})
	c := Client{Handler: unreached{}, Log: slog.New(slog.DiscardHandler)}
	if err := c.serve(t.Context(), plugin); err == nil {
		t.Error("got no error, want the registration to time out")
	}
}

// impatient is a runtime that accepts a registration, and then drops the plugin, as after a late answer.
type impatient struct {
	api.RuntimeService
	drop func()
}

func (r impatient) RegisterPlugin(context.Context, *api.RegisterPluginRequest) (*api.Empty, error) {
	time.AfterFunc(time.Second, r.drop)
	return &api.Empty{}, nil
}

func TestDropDuringTheRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plugin, runtime := net.Pipe()
		serveRuntime(t, runtime, impatient{drop: func() { runtime.Close() }})
		began := time.Now()
		err := Client{Handler: unreached{}, Log: slog.New(slog.DiscardHandler)}.serve(t.Context(), plugin)
		if took := time.Since(began); err == nil || took != time.Second {
			t.Errorf("got %v after %v, want an error as soon as the connection ends", err, took)
		}
	})
}

// slow is a Handler that uses all of its time.
type slow struct{ Handler }

func (slow) Admit(ctx context.Context, _ Pod) error {
	<-ctx.Done()
	return ctx.Err()
}

func (slow) Release(ctx context.Context, _ string) { <-ctx.Done() }

func TestAnswerPrecedesTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &session{handler: slow{}}
		pod := &api.PodSandbox{Linux: &api.LinuxPodSandbox{Namespaces: []*api.LinuxNamespace{{Type: "network", Path: "/run/netns/a"}}}}
		for timeout, want := range map[time.Duration]time.Duration{2 * time.Second: 1500 * time.Millisecond, time.Hour: maxAnswerTime} {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			err := s.RunPodSandbox(ctx, pod)
			cancel()
			if took := time.Since(began); err == nil || took != want {
				t.Errorf("timeout %v: got %v after %v, want an error after %v", timeout, err, took, want)
			}
		}

		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := s.StopPodSandbox(ctx, pod); err != nil || time.Since(began) != 500*time.Millisecond {
			t.Errorf("a slow release: got %v after %v, want no error after 500ms", err, time.Since(began))
		}
	})
}

func TestNetworkNamespace(t *testing.T) {
	for want, namespaces := range map[string][]*api.LinuxNamespace{
		"/run/netns/a":   {{Type: "ipc", Path: "/run/ipcns/a"}, {Type: "network", Path: "/run/netns/a"}},
		"/proc/7/ns/net": {{Type: "user"}, {Type: "network"}},
		"":               {{Type: "ipc"}},
	} {
		pod := podOf("containerd", &api.PodSandbox{Pid: 7, Linux: &api.LinuxPodSandbox{Namespaces: namespaces}})
		if pod.NetNS != want || pod.HostNetwork != (want == "") {
			t.Errorf("%v: got %+v, want the namespace %q", namespaces, pod, want)
		}
	}
}
