package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Docker's default paths.
const (
	defaultSocket   = "/run/docker.sock"
	defaultPidfile  = "/run/docker.pid"
	defaultSettings = "/etc/docker/daemon.json"
)

const (
	// requestWait limits one request to dockerd.
	requestWait = 30 * time.Second
	// reloadWait limits the wait for dockerd to apply its settings.
	reloadWait = 30 * time.Second
)

// Daemon is a running dockerd.
type Daemon struct {
	pid     int
	args    []string
	started time.Time
}

// Find returns the host's dockerd, or nil if none is running. It does not connect to the socket, because that would
// make systemd start a stopped dockerd.
func Find() *Daemon {
	text, _ := os.ReadFile(defaultPidfile) // a missing file does not parse
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return nil
	}
	cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty if the file is stale
	args := strings.Split(string(cmdline), "\x00")
	file, err := os.Stat(defaultPidfile)
	if err != nil || !strings.HasPrefix(filepath.Base(args[0]), "dockerd") {
		return nil
	}
	return &Daemon{pid, args[1:], file.ModTime()}
}

// flag returns the value of one of dockerd's flags, or "".
func (d *Daemon) flag(name string) string {
	i := slices.IndexFunc(d.args, func(arg string) bool { return arg == name || strings.HasPrefix(arg, name+"=") })
	switch {
	case i < 0:
		return ""
	case d.args[i] == name && i+1 < len(d.args):
		return d.args[i+1]
	}
	return strings.TrimPrefix(d.args[i], name+"=")
}

func (d *Daemon) settingsFile() string { return cmp.Or(d.flag("--config-file"), defaultSettings) }

func (d *Daemon) isSnap() bool { return strings.HasPrefix(d.settingsFile(), "/var/snap/") }

// info is the response to GET /info.
type info struct {
	DefaultRuntime, DockerRootDir, ServerVersion string
	Runtimes                                     map[string]any // as in daemon.json
}

func queryInfo(ctx context.Context, socket string) (i info, err error) {
	resp, err := request(ctx, socket, http.MethodGet, "/info")
	if err != nil {
		return i, fmt.Errorf("query dockerd: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return i, fmt.Errorf("query dockerd: %s", resp.Status)
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxFile)).Decode(&i)
	return i, err
}

// request calls Docker's API. The caller closes the body.
func request(ctx context.Context, socket, method, path string) (*http.Response, error) {
	client := http.Client{Timeout: requestWait, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		},
	}}
	req, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, nil)
	if err != nil {
		return nil, err
	}
	return client.Do(req)
}

// reloadsSafely reports whether a reload is known to be harmless. From Docker 28.0 to 29.2 it loses the address of
// host-gateway, and containers that use that name cannot start until dockerd restarts.
func (i info) reloadsSafely() bool {
	var major, minor int
	if _, err := fmt.Sscanf(i.ServerVersion, "%d.%d", &major, &minor); err != nil {
		return false
	}
	affected := major == 28 || (major == 29 && minor <= 2)
	return !affected
}

var errNeedsRestart = errors.New("dockerd was not reloaded, because that can break host-gateway on this version; " +
	"when its containers may restart, run: systemctl restart docker")

// reload makes dockerd read daemon.json again, and waits until loaded holds. Containers keep running.
func (d *Daemon) reload(ctx context.Context, active info, loaded func(info) bool) error {
	if !active.reloadsSafely() {
		return errNeedsRestart
	}
	if err := unix.Kill(d.pid, unix.SIGHUP); err != nil {
		return fmt.Errorf("reload dockerd: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, reloadWait)
	defer cancel()
	for {
		if i, err := queryInfo(ctx, defaultSocket); err == nil && loaded(i) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("dockerd did not accept %s; for the reason, see journalctl -u docker", d.settingsFile())
		case <-time.After(100 * time.Millisecond):
		}
	}
}
