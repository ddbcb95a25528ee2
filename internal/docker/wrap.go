package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
)

const (
	// runtimeWait limits one call of the real runtime.
	runtimeWait = 30 * time.Second
	// killWait limits the wait for a refused container to end.
	killWait = 2 * time.Second
	// pluginNamespace is containerd's namespace for Docker's plugins, and the folder of their bundles. With
	// userns-remap it has a suffix.
	pluginNamespace = "plugins.moby"
)

// ErrRestartLater means that Wrap refused an automatic restart, and killed the container before its program ran. The
// caller reports success without calling the runtime. Docker then sees an exit and keeps the container in the state
// restarting, in which users can still stop it.
var ErrRestartLater = errors.New("the restart policy will start it again")

// Wrap notifies the daemon of a call of the OCI runtime. argv is the whole command line of the real runtime, which the
// caller runs afterwards unless Wrap fails. Before start, Wrap returns when the container's rules are active.
func Wrap(c *cni.Config, dataRoot string, argv []string) error {
	verb, rt := parseCall(argv)
	switch verb {
	case "start":
		err := rt.attach(c, dataRoot)
		if err != nil {
			rt.kill()
		}
		return err
	case "delete": // Docker releases the container's addresses only after this call
		cni.HookEnd(c, rt.id)
	}
	return nil
}

// ociRuntime runs commands of the real runtime for one container.
type ociRuntime struct {
	command []string // the program and its global flags
	id      string
}

// parseCall recognizes "RUNTIME [flags] start ID" and "RUNTIME [flags] delete [--force] ID".
func parseCall(argv []string) (verb string, rt ociRuntime) {
	if len(argv) < 3 {
		return "", rt
	}
	rest := argv[:len(argv)-1]
	if last := rest[len(rest)-1]; last == "--force" || last == "-f" {
		rest = rest[:len(rest)-1]
	}
	verb = rest[len(rest)-1]
	command := rest[:len(rest)-1]
	knownVerb := verb == "start" || verb == "delete"
	if len(command) == 0 || !knownVerb {
		return "", rt
	}
	return verb, ociRuntime{command: command, id: argv[len(argv)-1]}
}

// ociState is the output of the state command.
//
// Source: https://github.com/opencontainers/runtime-spec/blob/v1.2.0/runtime.md#state.
type ociState struct {
	Status, Bundle string
	PID            int
}

func (rt ociRuntime) run(args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), runtimeWait)
	defer cancel()
	return exec.CommandContext(ctx, rt.command[0], slices.Concat(rt.command[1:], args)...).Output()
}

func (rt ociRuntime) state() (s ociState, err error) {
	out, err := rt.run("state", rt.id)
	if err == nil {
		err = json.Unmarshal(out, &s)
	}
	if err != nil {
		return s, fmt.Errorf("%s state: %w", rt.command[0], err)
	}
	return s, nil
}

// kill ends a container that must not start. Older versions of Docker cannot delete one whose process is waiting.
func (rt ociRuntime) kill() {
	_, _ = rt.run("kill", rt.id, "KILL") // the caller already has an error to report
	for end := time.Now().Add(killWait); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if s, err := rt.state(); err != nil || s.Status == "stopped" {
			return
		}
	}
}

// attach reports a starting container to the daemon, and waits for its rules. An error means that it must not start.
func (rt ociRuntime) attach(c *cni.Config, dataRoot string) error {
	state, err := rt.state()
	var found container
	var ownNetwork bool
	if err == nil {
		found, ownNetwork, err = readBundle(state.Bundle, rt.id, dataRoot)
	}
	switch {
	case err != nil && c.IsOpen():
		return nil // the daemon adopts it when Docker reports its start
	case err != nil:
		return err
	case !ownNetwork && !found.mayBeConnected():
		return nil // it has nothing to filter
	}
	details, err := found.runtimeConfig()
	if err != nil {
		return err
	}
	req := api.CNIRequest{ContainerID: rt.id, NetNS: fmt.Sprintf("/proc/%d/ns/net", state.PID), RuntimeConfig: details}
	if !ownNetwork {
		cni.HookOffer(c, req)
		return nil
	}
	err = cni.HookStart(c, req)
	return prepareRetry(c, found, err)
}

// prepareRetry arranges another start of a container if err means that the daemon is down. It returns the start's error.
func prepareRetry(c *cni.Config, found container, err error) error {
	var cniErr *types.Error
	daemonDown := errors.As(err, &cniErr) && cniErr.Code == types.ErrTryAgainLater
	if !daemonDown {
		return err
	}
	if found.State.Restarting && found.HostConfig.RestartPolicy.MaximumRetryCount == 0 {
		err = errors.Join(err, ErrRestartLater)
	}
	if !found.HostConfig.AutoRemove {
		err = errors.Join(err, noteRefused(c.Socket, found.ID))
	}
	return err
}

// readBundle describes the container of an OCI bundle. ownNetwork is false if it has no network of its own.
func readBundle(bundle, id, dataRoot string) (c container, ownNetwork bool, err error) {
	if strings.HasPrefix(filepath.Base(filepath.Dir(bundle)), pluginNamespace) {
		return c, false, nil // a managed plugin uses the default runtime, but is no container of Docker
	}
	type namespace struct{ Type, Path string }
	var spec struct {
		Mounts []struct{ Destination, Source string }
		Linux  struct{ Namespaces []namespace }
	}
	if err := readJSON(filepath.Join(bundle, "config.json"), &spec); err != nil {
		return c, false, err
	}
	if !slices.ContainsFunc(spec.Linux.Namespaces, func(ns namespace) bool { return ns.Type == "network" }) {
		return c, false, nil // on the host network
	}
	dir := filepath.Join(dataRoot, "containers", id)
	resolvConf := ""
	for _, m := range spec.Mounts {
		// The data root may have moved since the installation.
		if parent := filepath.Dir(m.Source); filepath.Base(parent) == id && filepath.Base(filepath.Dir(parent)) == "containers" {
			dir = parent
		}
		if m.Destination == "/etc/resolv.conf" {
			resolvConf = m.Source
		}
	}
	if c, err = readContainer(dir); err != nil {
		return c, false, err
	}
	text, _ := readFile(resolvConf, maxResolvConf) // without one, the daemon reports that no resolver is known
	c.ResolvConf = string(text)
	return c.withImage(), c.hasNetwork(), nil
}
