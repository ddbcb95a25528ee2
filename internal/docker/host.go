package docker

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/files/unixsocket"
)

// Defaults of dockerd.
const (
	defaultExecRoot   = "/var/run/docker"
	defaultContainerd = "/run/containerd/containerd.sock"
)

// host is a snapshot of how a running dockerd starts containers.
type host struct {
	*Daemon
	original   []byte   // the text of daemon.json; nil if there is none
	settings   settings // its content, which dockerd may not have loaded yet
	active     info
	execRoot   string
	searchPath string // the PATH in which containerd's shims find the runtime
}

// inspect reads the settings of dockerd from its flags, its file and its API.
func (d *Daemon) inspect(ctx context.Context) (h *host, err error) {
	h = &host{Daemon: d}
	if h.original, h.settings, err = readSettings(d.settingsFile()); err != nil {
		return nil, err
	}
	if h.active, err = queryInfo(ctx, defaultSocket); err != nil {
		return nil, err
	}
	h.execRoot = cmp.Or(h.option("exec-root"), defaultExecRoot)
	if h.searchPath, err = pathOf(h.containerd()); err != nil {
		return nil, fmt.Errorf("read the PATH of containerd: %w", err)
	}
	return h, nil
}

// option returns a setting of dockerd that can be a flag or a key of daemon.json.
func (h *host) option(name string) string {
	value, _ := h.settings[name].(string)
	return cmp.Or(h.flag("--"+name), value)
}

// containerd returns the process ID of Docker's containerd. If that is unknown it returns dockerd's, whose environment a
// containerd inherits unless it has a unit of its own.
func (h *host) containerd() int {
	sockets := []string{filepath.Join(h.execRoot, "containerd/containerd.sock"), defaultContainerd}
	if configured := h.option("containerd"); configured != "" {
		sockets = []string{strings.TrimPrefix(configured, "unix://")}
	}
	for _, socket := range sockets {
		if pid, err := unixsocket.Listener(socket); err == nil {
			return pid
		}
	}
	return h.pid
}

// pathOf returns the PATH with which a process was started.
func pathOf(pid int) (string, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	for variable := range strings.SplitSeq(string(text), "\x00") {
		if path, ok := strings.CutPrefix(variable, "PATH="); ok {
			return path, nil
		}
	}
	return "", err // nil if the process has no PATH
}

// ownRuntime returns the name and command of the default runtime that Docker has without Bulkhead. The name is empty if
// nothing sets it.
func (h *host) ownRuntime() (name string, command []string) {
	name = h.option("default-runtime")
	if name == runtimeName {
		name = readPrevious(h.scriptFile())
	}
	return name, h.command(name)
}

// command returns the program and arguments of a runtime. It is nil for a containerd shim, which has no such command.
func (h *host) command(name string) []string {
	if command := h.settings.command(name); command != nil {
		return command
	}
	return settings{"runtimes": h.active.Runtimes}.command(name) // added by a flag
}

func (h *host) scriptFile() string { return scriptFile(h.settingsFile()) }
