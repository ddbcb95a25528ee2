package clusterconn

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// A tunnel leads to a daemon's socket. The plugin runs TunnelCommand in the daemon's container, which
// prints a greeting line and then copies bytes between its standard streams and the socket. Unlike port forwarding,
// this needs no TCP listener on the node.
const (
	TunnelCommand = "dial-stdio"

	// tunnelProtocol changes when a plugin and a daemon of different releases can no longer work together.
	tunnelProtocol = 1

	tunnelTimeout = 20 * time.Second
	maxStdout     = 1 << 20
	maxStderr     = 4 << 10
)

type greeting struct {
	Protocol int    `json:"protocol"`
	Version  string `json:"version"`
	Streams  bool   `json:"streams,omitempty"` // the tunnel can carry several connections; see [streams]
}

// ServeTunnel is the container's end of a tunnel. dial connects to the daemon. It returns when either side closes.
func ServeTunnel(dial func() (net.Conn, error), version string, in io.Reader, out io.Writer) error {
	socket, err := dial() // the greeting promises a daemon
	if err != nil {
		return err
	}
	socket.Close()
	if err := json.NewEncoder(out).Encode(greeting{tunnelProtocol, version, true}); err != nil {
		return err
	}

	// An older plugin sends the requests of one connection.
	const method = "PRI" // of HTTP/2's preface
	reader := bufio.NewReader(in)
	if start, _ := reader.Peek(len(method)); string(start) == method {
		var far net.Conn
		socket, far = net.Pipe()
		go serveStreams(far, dial) // ends when relay closes socket
	} else if socket, err = dial(); err != nil {
		return err
	}
	return relay(socket, reader, out)
}

// relay copies bytes in both directions until either side closes, and closes the socket.
func relay(socket net.Conn, in io.Reader, out io.Writer) error {
	defer socket.Close()
	go func() { // ends with its stream, or with the process: a read of stdin cannot be interrupted
		_, _ = io.Copy(socket, in)
		socket.Close()
	}()
	if _, err := io.Copy(out, socket); !errors.Is(err, net.ErrClosed) && !errors.Is(err, io.ErrClosedPipe) {
		return err
	}
	return nil
}

// tunnel is the plugin's end.
type tunnel struct {
	net.Conn
	reader *bufio.Reader
	cancel context.CancelFunc
	hello  greeting
}

func (t *tunnel) Read(p []byte) (int, error) { return t.reader.Read(p) }

func (t *tunnel) Close() error {
	t.cancel()
	return t.Conn.Close()
}

// openTunnel connects to the daemon in a pod. ctx only limits the setup.
func (c *Client) openTunnel(ctx context.Context, pod *corev1.Pod, pluginVersion string) (*tunnel, error) {
	executor, err := c.executor(pod.Namespace, pod.Name, url.Values{
		"container": {daemonContainer},
		"command":   {"bulkhead", TunnelCommand},
		"stdin":     {"true"}, "stdout": {"true"}, "stderr": {"true"},
	})
	if err != nil {
		return nil, configError(err)
	}
	near, far := net.Pipe()
	streamCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	t := &tunnel{Conn: near, reader: bufio.NewReader(near), cancel: cancel}
	ended := make(chan error, 1)
	go func() { // ends when the tunnel is closed or the command exits
		stderr := firstBytes{limit: maxStderr}
		err := executor.StreamWithContext(streamCtx, remotecommand.StreamOptions{Stdin: far, Stdout: far, Stderr: &stderr})
		if streamCtx.Err() == nil {
			ended <- c.tunnelError(ctx, pod, err, stderr.String(), pluginVersion)
		}
		far.Close()
	}()

	setup, done := context.WithTimeout(ctx, tunnelTimeout)
	defer done()
	stop := context.AfterFunc(setup, func() { t.Close() })
	line, err := t.reader.ReadSlice('\n')
	timedOut := !stop() // the tunnel has already been closed
	if timedOut {
		return nil, api.Errorf(api.NotReady, "the daemon on node %s did not answer within %v; try again, "+
			"or check that node: kubectl describe node %[1]s; or restart its daemon: kubectl -n %[3]s delete pod %[4]s; "+
			"only if calls are blocked or pods cannot start, allow all traffic: kubectl bulkhead mode --all learn",
			pod.Spec.NodeName, tunnelTimeout, pod.Namespace, pod.Name)
	}
	var hello greeting
	if errors.Is(err, io.EOF) { // the command ended without a greeting
		err = <-ended
	} else if json.Unmarshal(line, &hello) != nil || hello.Protocol != tunnelProtocol {
		err = versionMismatch(pod, hello.Version, pluginVersion)
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	t.hello = hello
	return t, nil
}

// executor uses WebSocket, or SPDY where the server or a proxy lacks it, as kubectl does.
func (c *Client) executor(namespace, pod string, query url.Values) (remotecommand.Executor, error) {
	conn, err := c.connect()
	if err != nil {
		return nil, err
	}
	path := "/api/v1/namespaces/" + namespace + "/pods/" + pod + "/exec"
	req, err := c.Build(restclient.Request{Method: "POST", Path: path, Query: query})
	if err != nil {
		return nil, err
	}
	spdy, err := newSPDYExecutor(conn.config, req.URL())
	if err != nil {
		return nil, err
	}
	websocket, err := remotecommand.NewWebSocketExecutor(conn.config, "GET", req.URL().String())
	if err != nil {
		return nil, err
	}
	return remotecommand.NewFallbackExecutor(websocket, spdy, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	})
}

// tunnelError explains why the command ended.
func (c *Client) tunnelError(ctx context.Context, pod *corev1.Pod, err error, stderr, pluginVersion string) error {
	switch {
	case apierrors.IsForbidden(err), apierrors.IsUnauthorized(err):
		return withRBACHint(c.explain(ctx, err), pod.Namespace)
	case strings.Contains(stderr, "unknown command"): // a release from before the plugin
		return versionMismatch(pod, "", pluginVersion)
	case stderr != "":
		err = errors.New(strings.TrimPrefix(strings.TrimSpace(stderr), "bulkhead: "))
	case err == nil:
		err = io.ErrUnexpectedEOF
	}
	return api.Errorf(api.NotReady, "cannot reach the daemon on node %s (pod %s/%s): %v",
		pod.Spec.NodeName, pod.Namespace, pod.Name, err)
}

func versionMismatch(pod *corev1.Pod, daemonVersion, pluginVersion string) error {
	for _, c := range pod.Spec.Containers {
		if c.Name == daemonContainer && daemonVersion == "" {
			daemonVersion = "image " + c.Image
		}
	}
	return api.Errorf(api.NotReady, "version mismatch: this kubectl plugin (%s) cannot use the daemon on node %s (%s); "+
		"install the kubectl plugin and the chart from the same release",
		pluginVersion, pod.Spec.NodeName, daemonVersion)
}

// firstBytes is a writer that keeps the start of a stream. It has a lock because the executor may still write after it
// has returned an error.
type firstBytes struct {
	limit int

	mu   sync.Mutex
	data bytes.Buffer
}

func (b *firstBytes) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data.Write(p[:min(len(p), b.limit-b.data.Len())])
	return len(p), nil
}

func (b *firstBytes) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data.String()
}
