package docker

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/bulkhead-firewall/bulkhead/cni"
)

// ErrUnsupported means that Docker's setup leaves no room for a script. The daemon then follows Docker's events.
var ErrUnsupported = errors.New("containers of Docker get their rules only after they start")

// Scope limits what Install changes.
type Scope int

const (
	Everything  Scope = iota
	NoNewRisks        // do not make the registered script the default runtime
	OnlyScripts       // leave daemon.json alone, which another tool may manage
)

// Installer adds and removes the wrapper, or the registered script.
type Installer struct {
	Daemon   *Daemon // nil if dockerd is stopped; Install needs it
	StateDir string  // holds the original daemon.json
	Socket   string  // of bulkheadd
	Scope    Scope
	DryRun   bool
	Out      io.Writer
}

// Installed reports whether the wrapper or the registered script calls bulkhead-cni.
func (d *Daemon) Installed() bool {
	return (hasWrapper() && armed(wrapperFile)) || armed(scriptFile(d.settingsFile()))
}

// Install makes Docker wait for the rules of its containers, and reports whether it changed anything. program is the
// path of bulkhead-cni. ready is called before containers begin to depend on the daemon, and cancels the installation if
// it fails.
func (in Installer) Install(ctx context.Context, program string, c *cni.Config, ready func() error) (changed bool, err error) {
	h, err := in.Daemon.inspect(ctx)
	if err != nil {
		return false, err
	}
	if h.isSnap() {
		return false, errSnap
	}
	if !h.Installed() {
		if err := ready(); err != nil {
			return false, err
		}
	}
	inv := invocation{program, h.active.DockerRootDir, c}
	wrote, obstacle, err := in.installWrapper(ctx, h, inv)
	if err != nil {
		return false, err
	}
	if obstacle == "" {
		changed, err = in.retire(ctx, h, inv)
	} else {
		changed, err = in.register(ctx, h, inv, obstacle)
	}
	if err == nil && c.IsOpen() {
		in.startRefused(ctx)
	}
	return wrote || changed, err
}

// installWrapper writes the wrapper if Docker's runtime runc can use it. obstacle is why the default runtime does not.
func (in Installer) installWrapper(ctx context.Context, h *host, c invocation) (changed bool, obstacle string, err error) {
	obstacle = h.obstacle()
	if obstacle != "" && !hasWrapper() { // an existing wrapper is kept up to date in any case
		return false, obstacle, nil
	}
	if text := wrapperText(c, h.execRoot); !hasText(wrapperFile, text) {
		if in.DryRun {
			fmt.Fprintf(in.Out, "would write %s\n", wrapperFile)
			return false, obstacle, nil
		}
		err := writeScript(ctx, wrapperFile, text, h.searchPath)
		switch {
		case errors.Is(err, errCannotRun) && !hasWrapper(): // an obstacle, so the caller registers the script instead
			return false, err.Error(), nil
		case err != nil:
			return false, "", fmt.Errorf("%w; Docker was not changed", err)
		}
		changed = true
		fmt.Fprintf(in.Out, "%s: Docker's containers wait for their rules from their next start\n", wrapperFile)
	}
	if name, command := h.ownRuntime(); obstacle == "" && !h.reachesWrapper(ctx, command) {
		obstacle = fmt.Sprintf("the default runtime %q does not call %s", name, wrapperFile)
	}
	return changed, obstacle, nil
}

// Uninstall lets Docker start containers without bulkheadd, and restarts those that were refused.
func (in Installer) Uninstall(ctx context.Context) error {
	err := errors.Join(in.removeWrapper(), in.unregister(ctx))
	in.startRefused(ctx)
	return err
}

// startRefused takes the place of bulkheadd once containers can start without it, so it follows their restart policies:
// the user may have abandoned the others long ago. A failure is only printed, because the installation itself has succeeded.
func (in Installer) startRefused(ctx context.Context) {
	if in.Daemon == nil || in.DryRun {
		return
	}
	awaitStarts(ctx, defaultSocket, in.Socket, false, in.Out)
}
