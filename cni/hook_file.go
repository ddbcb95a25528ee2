package cni

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

// HooksDir is where Podman looks for hooks unless its configuration has hooks_dir.
const HooksDir = "/usr/share/containers/oci/hooks.d"

// HookFile is the name of Bulkhead's file in that directory.
const HookFile = "bulkhead.json"

// ContainerdSockets are the sockets of containerd, K3s and RKE2, k0s, and MicroK8s. If one exists, containerd may call
// CNI plugins.
var ContainerdSockets = []string{
	"/run/containerd/containerd.sock",
	"/run/k3s/containerd/containerd.sock",
	"/run/k0s/containerd.sock",
	"/var/snap/microk8s/common/run/containerd.sock",
}

// PodmanBackend returns Podman's network backend: "cni" calls the plugin, and "netavark" needs the hook. It is empty
// without Podman.
func PodmanBackend(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "podman", "info", "--format", "{{.Host.NetworkBackend}}").Output()
	if err != nil {
		return "" // not installed, or older than 4.0, which has only CNI
	}
	return strings.TrimSpace(string(out))
}

// podmanContainers limits the hook to Podman. CRI-O reads the same directory but calls CNI plugins.
var podmanContainers = map[string]string{`^io\.container\.manager$`: `^libpod$`}

// hookEntry is the content of a file in an OCI hooks directory.
//
// Source: https://github.com/containers/common/blob/v0.60.0/pkg/hooks/docs/oci-hooks.5.md.
type hookEntry struct {
	Version string `json:"version"`
	Hook    struct {
		Path string   `json:"path"`
		Args []string `json:"args"`
		Env  []string `json:"env,omitempty"`
	} `json:"hook"`
	When struct {
		Annotations map[string]string `json:"annotations"`
	} `json:"when"`
	Stages []string `json:"stages"`
}

// InstallHook makes Podman call program, an absolute path, for each container that it starts from now on. It returns
// the file that it wrote in the hooks directory dir.
func InstallHook(dir, program string, c *Config) (string, error) {
	info, err := os.Stat(program)
	if err != nil {
		return "", fmt.Errorf("the hook's program: %w; containers would start without rules", err)
	}
	executable := info.Mode().IsRegular() && info.Mode()&0o111 != 0
	if !filepath.IsAbs(program) || !executable {
		return "", fmt.Errorf("the hook's program %s: want the absolute path of a program", program)
	}
	e := hookEntry{Version: "1.0.0", Stages: []string{"createRuntime", "poststop"}}
	e.Hook.Path = program
	e.Hook.Args = append([]string{"bulkhead-cni", "hook"}, c.hookFlags()...)
	if c.GraceDir != "" {
		e.Hook.Env = []string{downtime.GraceEnv + "=" + c.GraceDir}
	}
	e.When.Annotations = podmanContainers
	data, err := json.MarshalIndent(e, "", "  ")
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	file := filepath.Join(dir, HookFile)
	return file, atomicfile.Write(file, append(data, '\n'), 0o644)
}

// RemoveHook undoes InstallHook and reports whether the hook was installed. Running containers end without calling it.
func RemoveHook(dir string) (bool, error) {
	err := os.Remove(filepath.Join(dir, HookFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// hookFlags returns the command-line flags that are equivalent to c.
func (c *Config) hookFlags() []string {
	policy := "closed"
	if c.Open {
		policy = "open"
	}
	return []string{"--socket", c.Socket, "--failure-policy", policy, "--timeout", c.Timeout.Round(time.Millisecond).String()}
}
