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

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// maxAttempts is how many daemons are tried before giving up.
const maxAttempts = 3

// Daemon is an http.RoundTripper that sends requests to the API of one daemon in the cluster. If that daemon
// stops, later requests use another.
//
// An error with the code api.Denied means that the user may not reach the daemons.
type Daemon struct {
	client    *Client
	node      string
	version   string
	transport *http.Transport

	mu            sync.Mutex
	pod           *corev1.Pod // nil until a daemon has answered
	daemonVersion string
	user          string
}

// NewDaemon returns a transport that prefers the daemon on node, unless node is empty. version is the plugin's.
func NewDaemon(c *Client, node, version string) *Daemon {
	d := &Daemon{client: c, node: node, version: version}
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

// CloseIdleConnections ends the commands that serve idle tunnels.
func (d *Daemon) CloseIdleConnections() { d.transport.CloseIdleConnections() }

func (d *Daemon) userName(ctx context.Context) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.user == "" {
		d.user = d.client.User(ctx)
	}
	return d.user
}

// checkSkew reports a version mismatch if a daemon of another release does not know a route, field or parameter.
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
				return nil, versionMismatch(d.pod, d.daemonVersion, d.version)
			}
		}
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// dial opens a tunnel to the daemon that answered last, or else to the first of a few others that answers.
func (d *Daemon) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	d.mu.Lock()
	last := d.pod
	d.mu.Unlock()
	if last != nil {
		if t, err := d.client.openTunnel(ctx, last, d.version); err == nil {
			return t, nil
		}
	}
	pods, err := d.client.daemonPods(ctx, d.node)
	if err != nil {
		return nil, err
	}
	var firstErr error
	for i := range pods[:min(len(pods), maxAttempts)] {
		t, err := d.client.openTunnel(ctx, &pods[i], d.version)
		if err == nil {
			d.mu.Lock()
			d.pod = &pods[i]
			d.daemonVersion = t.version
			d.mu.Unlock()
			return t, nil
		}
		if api.HasCode(err, api.Denied) || ctx.Err() != nil {
			return nil, err
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return nil, firstErr
}
