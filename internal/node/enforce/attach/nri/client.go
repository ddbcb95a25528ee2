// Package nri connects the daemon to the Node Resource Interface of containerd or CRI-O, through which it learns of pods
// that the CNI chain missed.
//
// The runtime sends one event at a time, after a pod's network is set up and before its containers are created. It
// starts pods without asking while no plugin is connected, and disconnects one that answers late. NRI is therefore only
// a fallback: the chain fails closed.
//
// The library's API package imports a WebAssembly runtime, which only a container runtime calls. The linker omits it.
package nri

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/containerd/nri/pkg/api"
	"github.com/containerd/nri/pkg/stub"
	"github.com/containerd/ttrpc"

	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// pluginName is the name that the runtime's required_plugins must list.
	pluginName = "bulkhead"
	// pluginIndex is high, so that plugins that add interfaces to a pod are called earlier.
	pluginIndex = "90"

	// Pods start open until the daemon is connected, so it dials often while a runtime is likely to be starting.
	eagerFor   = time.Minute
	eagerEvery = 100 * time.Millisecond
	dialEvery  = time.Second
)

// Handler receives the events of a runtime. A context ends when the answer is due, and each method must return then.
type Handler interface {
	// Connected reports the runtime's name and the pods that exist already.
	Connected(runtime string, pods []Pod)
	// Disconnected reports that a connection has ended or, once at the start, that there is none.
	Disconnected()
	// Admit is called for a new pod, and before each of its containers is created or started. An error prevents that start.
	Admit(ctx context.Context, pod Pod) error
	// Release is called when the containers of a pod have ended, and again when it is removed.
	Release(ctx context.Context, id string)
	// FailsClosed reports whether a pod must not start if its admission gets no answer.
	FailsClosed() bool
}

// Client keeps a Handler registered with the runtime that listens on Socket.
type Client struct {
	Socket  string
	Handler Handler
	Log     *slog.Logger
}

// Run connects whenever the runtime listens, until ctx ends.
func (c Client) Run(ctx context.Context) error {
	eagerUntil := time.Now().Add(eagerFor)
	logged := ""
	for first := true; ctx.Err() == nil; first = false {
		// The pause counts from here, so that the daemon dials at once after the runtime has dropped it.
		soon, later := time.After(eagerEvery), aligned.Tick(dialEvery)
		conn, dialErr := (&net.Dialer{}).DialContext(ctx, "unix", c.Socket)
		err := dialErr
		if dialErr == nil {
			err = c.serve(ctx, conn)
		}
		if first || dialErr == nil {
			c.Handler.Disconnected()
		}

		switch {
		case ctx.Err() != nil:
		case err == nil:
			c.Log.Warn("the runtime closed its NRI connection", "socket", c.Socket)
			eagerUntil = time.Now().Add(eagerFor)
			logged = ""
		case err.Error() != logged:
			logged = err.Error()
			c.Log.Info("NRI is not available", "err", err)
		}

		refused := dialErr == nil && err != nil // each attempt fills the runtime's log
		if refused || time.Now().After(eagerUntil) {
			routine.Wait(ctx, later)
		} else {
			routine.Wait(ctx, soon)
		}
	}
	return nil
}

// serve registers on a connection, and returns nil when that has ended. No event is handled afterwards.
func (c Client) serve(ctx context.Context, conn net.Conn) error {
	defer conn.Close()
	lost := make(chan struct{})
	s := &session{handler: c.Handler, configured: make(chan struct{}), lost: lost}
	defer s.end()
	closed := make(chan struct{})
	plugin, err := stub.New(s,
		stub.WithPluginName(pluginName),
		stub.WithPluginIdx(pluginIndex),
		stub.WithConnection(watchedConn{conn, sync.OnceFunc(func() { close(lost) })}),
		stub.WithLogger(logger{c.Log}),
		stub.WithOnClose(sync.OnceFunc(func() { close(closed) })),
		stub.WithTTRPCOptions([]ttrpc.ClientOpts{ttrpc.WithUnaryClientInterceptor(s.awaitConfiguration)}, nil),
		// Without KeepConnected, a daemon that hangs delays one container, and not every one of the node, such as its own.
		stub.WithFailurePolicy(&api.FailurePolicy{FailRequest: c.Handler.FailsClosed()}),
	)
	if err != nil {
		return err
	}
	if err := plugin.Start(ctx); err != nil {
		return err
	}
	defer plugin.Stop()
	routine.Wait(ctx, closed)
	return nil
}

// awaitConfiguration extends the registration, which is the only call to the runtime and has a timeout, until the
// runtime has configured the plugin. The library would wait forever for that if the runtime ended in between.
func (s *session) awaitConfiguration(ctx context.Context, req *ttrpc.Request, resp *ttrpc.Response, _ *ttrpc.UnaryClientInfo,
	call ttrpc.Invoker) error {
	if err := call(ctx, req, resp); err != nil || resp.GetStatus().GetCode() != 0 {
		return err // the caller turns a status into an error
	}
	select {
	case <-s.configured:
		return nil
	case <-s.lost:
	case <-ctx.Done():
	}
	return errors.New("the runtime did not configure the NRI plugin")
}

// watchedConn reports the end of a connection, which the library does only after the registration.
type watchedConn struct {
	net.Conn
	ended func()
}

func (c watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.ended()
	}
	return n, err
}

// logger passes the library's messages to the debug log. Client reports each failure itself.
type logger struct{ log *slog.Logger }

func (l logger) Debugf(ctx context.Context, format string, args ...any) {
	l.log.DebugContext(ctx, "NRI", "event", fmt.Sprintf(format, args...))
}

func (l logger) Infof(ctx context.Context, format string, args ...any) {
	l.Debugf(ctx, format, args...)
}
func (l logger) Warnf(ctx context.Context, format string, args ...any) {
	l.Debugf(ctx, format, args...)
}
func (l logger) Errorf(ctx context.Context, format string, args ...any) {
	l.Debugf(ctx, format, args...)
}
