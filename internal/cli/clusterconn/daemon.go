package clusterconn

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Daemon is an http.RoundTripper that sends requests to the API of one daemon in the cluster. If that daemon
// stops, later requests use another.
//
// An error with the code api.Denied means that the user may not reach the daemons.
type Daemon struct {
	client    *Client
	node      string
	version   string
	transport *http.Transport
	patience  time.Duration // see [Daemon.open]

	opening chan struct{} // has an element while a connection is being opened, so that concurrent ones share a tunnel

	mu            sync.Mutex
	shared        *streams    // nil without a tunnel that carries several connections
	pod           *corev1.Pod // nil until a daemon has answered
	daemonVersion string
	user          string
}

// NewDaemon returns a transport that prefers the daemon on node, unless node is empty. version is the plugin's.
func NewDaemon(c *Client, node, version string) *Daemon {
	d := &Daemon{client: c, node: node, version: version, patience: 2 * time.Second, opening: make(chan struct{}, 1)}
	d.transport = &http.Transport{DialContext: d.dial, DisableCompression: true, MaxIdleConnsPerHost: 6}
	return d
}

// RoundTrip implements http.RoundTripper.
func (d *Daemon) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet {
		r = r.Clone(r.Context())
		r.Header.Set(api.HeaderUser, url.PathEscape(d.userName(r.Context())))
	}
	resp, err := d.transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusBadRequest {
		return d.checkSkew(resp)
	}
	return resp, nil
}

// CloseIdleConnections ends the commands that serve tunnels, once their connections are idle.
func (d *Daemon) CloseIdleConnections() {
	d.transport.CloseIdleConnections()
	d.share(nil)
}

// share replaces the tunnel for new connections.
func (d *Daemon) share(next *streams) {
	d.mu.Lock()
	old := d.shared
	d.shared = next
	d.mu.Unlock()
	if old != nil {
		old.retire()
	}
}

func (d *Daemon) userName(ctx context.Context) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.user == "" {
		d.user = d.client.User(ctx)
	}
	return d.user
}

// checkSkew reports a version mismatch if a daemon of another release does not know a route, field or parameter. The
// error keeps its code, by which commands decide to use an older request.
func (d *Daemon) checkSkew(resp *http.Response) (*http.Response, error) {
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var answer api.Error
	if d.daemonVersion != d.version && json.Unmarshal(body, &answer) == nil {
		for _, sign := range []string{"no such path or method", "json: unknown field", "unknown parameter"} {
			if strings.Contains(answer.Error(), sign) {
				return nil, api.Errorf(answer.Code, "%v", versionMismatch(d.pod, d.daemonVersion, d.version))
			}
		}
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// dial opens a connection in the current tunnel, or else in a new one.
func (d *Daemon) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	select {
	case d.opening <- struct{}{}:
		defer func() { <-d.opening }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	d.mu.Lock()
	shared := d.shared
	d.mu.Unlock()
	if shared != nil {
		if conn, err := shared.dial(ctx); err == nil || ctx.Err() != nil {
			return conn, err
		}
		d.share(nil)
	}

	t, err := d.open(ctx)
	if err != nil {
		return nil, err
	}
	if !t.hello.Streams { // an older daemon needs a tunnel for each connection
		return t, nil
	}
	if shared, err = newStreams(t); err != nil {
		return nil, err
	}
	d.share(shared)
	return shared.dial(ctx)
}
