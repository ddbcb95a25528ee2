package cni

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// maxHookInput limits the size of the runtime's state and of config.json, in bytes.
const maxHookInput = 16 << 20

// hookState is the state that a runtime writes to a hook's stdin.
//
// Source: https://github.com/opencontainers/runtime-spec/blob/v1.2.0/runtime.md#state.
type hookState struct {
	ID     string
	PID    int // 0 if the container has ended
	Bundle string
}

// hookConfig is the relevant part of a container's config.json.
type hookConfig struct {
	Linux struct {
		Namespaces []struct{ Type, Path string }
	}
}

// network returns the path of the container's network namespace. own is false if the container has no network, or
// shares the namespace of the host or of another container, which Podman specifies as a path under /proc.
func (s hookState) network() (path string, own bool, err error) {
	file, err := os.Open(filepath.Join(s.Bundle, "config.json"))
	if err != nil {
		return "", false, err
	}
	defer file.Close()
	var c hookConfig
	if err := json.NewDecoder(io.LimitReader(file, maxHookInput)).Decode(&c); err != nil {
		return "", false, fmt.Errorf("%s: %w", file.Name(), err)
	}
	path, private := c.namespace("network")
	if private && path == "" {
		// The runtime creates the network namespace itself. Podman normally creates it in advance and passes its path, so
		// this usually means that the container has no network. The exception is a container with a user namespace, which
		// must own the network namespace. Podman sets up its network after this hook, but before its first process starts.
		_, hasUserNamespace := c.namespace("user")
		return fmt.Sprintf("/proc/%d/ns/net", s.PID), hasUserNamespace, nil
	}
	return path, private && !strings.HasPrefix(path, "/proc/"), nil
}

// namespace reports whether the container has a namespace of a kind. An empty path means that the runtime creates it.
func (c hookConfig) namespace(kind string) (path string, private bool) {
	for _, ns := range c.Linux.Namespaces {
		if ns.Type == kind {
			return ns.Path, true
		}
	}
	return "", false
}

// Hook performs ADD and DEL as an OCI hook of the stages createRuntime and poststop, for Podman with netavark. At
// createRuntime the network is up and the first process has not started; an error prevents the start. poststop never
// fails.
func Hook(stdin io.Reader, c *Config) error {
	var state hookState
	if err := json.NewDecoder(io.LimitReader(stdin, maxHookInput)).Decode(&state); err != nil {
		return fmt.Errorf("no container's state on stdin: %w; container runtimes call this, see bulkhead-cni hook --help", err)
	}
	path, own, err := state.network()
	if state.PID == 0 {
		// The container has ended. If another program created its namespace, that namespace may still exist, and keeps
		// its rules.
		_, openErr := namespaceAt(path)
		namespaceGone := openErr != nil
		if own && namespaceGone {
			HookEnd(c, state.ID)
		}
		return nil
	}
	if err != nil || !own {
		return err
	}
	return HookStart(c, api.CNIRequest{ContainerID: state.ID, NetNS: path})
}

// hookInterface is the interface name that a hook sends instead of a real one. The daemon finds all interfaces in the
// container's namespace.
const hookInterface = "all"

// HookStart attaches all interfaces of a container that has not started yet, and returns when its rules are active. The
// failure policy applies as it does in [Add].
func HookStart(c *Config, req api.CNIRequest) error {
	req.Command = "ADD"
	req.IfName = hookInterface
	if rootless() {
		// Refusing the start would protect nothing: any user can turn off the hook, or connect without a container.
		fmt.Fprintf(os.Stderr, "bulkhead-cni: %s runs without rules: Bulkhead cannot access the network of rootless containers\n",
			req.ContainerID)
		return nil
	}
	if e := checkNetNS(req.NetNS); e != nil {
		return e
	}
	err := add(c, req)
	var cniErr *types.Error
	if err == nil || errors.As(err, &cniErr) {
		return err
	}
	return daemonError("ADD", err, c)
}

// HookOffer lets the daemon apply rules to a container that has no network yet. The container starts in any case, because
// it has nothing to filter. If the call fails, the daemon adopts it when its engine connects it.
func HookOffer(c *Config, req api.CNIRequest) {
	req.Command = "ADD"
	_ = callOptional(c, req)
}

// rootless reports whether the caller runs in a user namespace in which the node's root is not mapped.
func rootless() bool {
	// The initial user namespace maps all IDs. The owner of the first process proves nothing there.
	mapping, err := os.ReadFile("/proc/self/uid_map")
	if err != nil || slices.Equal(strings.Fields(string(mapping)), []string{"0", "0", "4294967295"}) {
		return false
	}

	var st unix.Stat_t
	return unix.Stat("/proc/1", &st) != nil || st.Uid != 0
}

// HookEnd notifies the daemon that a container has ended. Errors are only printed.
func HookEnd(c *Config, id string) {
	journalErr := Journal{Dir: c.PendingDir}.Remove(id, hookInterface)
	daemonErr := callOptional(c, api.CNIRequest{Command: "DEL", ContainerID: id})
	if err := errors.Join(journalErr, daemonErr); err != nil {
		fmt.Fprintf(os.Stderr, "bulkhead-cni: end of %s: %v\n", id, err)
	}
}
