package install

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
)

var hookFile = filepath.Join(cni.HooksDir, cni.HookFile)

// thisHost reports whether the options name neither another root nor a runtime's directories. Only then is Podman's
// hook managed.
func (o Options) thisHost() bool { return o.Root == "" && o.ConfDir == "" && o.BinDir == "" }

// withPodman queries Podman's network backend, unless the options name another root or configuration directory. If
// Podman uses CNI, all networks are chained, because a container can use any of them.
func (o Options) withPodman(ctx context.Context) Options {
	if o.Root != "" || o.ConfDir != "" {
		return o
	}
	backend := cni.PodmanBackend(ctx)
	o.All = o.All || backend == "cni"
	if o.thisHost() {
		o.podman = backend
	}
	return o
}

// hook installs Podman's hook unless it exists, and returns the number of files that it wrote.
func (o Options) hook(ctx context.Context, h host) (changed int, err error) {
	if h.there(hookFile) && o.FailurePolicy == "" {
		return 0, nil
	}
	if o.DryRun {
		fmt.Fprintf(o.Out, "would write %s\n", hookFile)
		return 0, nil
	}
	o.FailurePolicy = cmp.Or(o.FailurePolicy, o.fallback)
	if err := o.daemonAnswers(ctx, h); err != nil {
		opensExistingHook := h.there(hookFile) && o.FailurePolicy == "open"
		if !opensExistingHook {
			return 0, err
		}
	}
	c, err := o.pluginConfig()
	if err != nil {
		return 0, err
	}
	return 1, InstallHook(o.Out, cni.HooksDir, "", c)
}

// InstallHook makes Podman call program for each container that it starts from now on. If program is empty, the current
// executable is used.
func InstallHook(out io.Writer, dir, program string, c *cni.Config) (err error) {
	if reason := (&api.DialError{Socket: c.Socket}).Unsupported(); reason != "" {
		return fmt.Errorf("the hook was not installed because %s", reason)
	}
	if program == "" {
		if program, err = os.Executable(); err != nil {
			return err
		}
	}
	file, err := cni.InstallHook(dir, program, c)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "wrote %s: Podman calls %s for each container that it starts from now on\n", file, program)
	fmt.Fprintln(out, "rootless containers keep starting, but are unprotected: Bulkhead cannot access their network")
	return nil
}

// RemoveHook undoes InstallHook.
func RemoveHook(out io.Writer, dir string) error {
	removed, err := cni.RemoveHook(dir)
	if err != nil {
		return err
	}
	if removed {
		fmt.Fprintf(out, "removed the hook from %s\n", dir)
	} else {
		fmt.Fprintf(out, "no hook of Bulkhead in %s\n", dir)
	}
	return nil
}
