package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/bulkhead-firewall/bulkhead/internal/docker"
)

// dockerd returns the running Docker daemon. It returns nil if there is none, or if the options specify another root or
// a runtime's directories.
func (o Options) dockerd() *docker.Daemon {
	if !o.thisHost() {
		return nil
	}
	return docker.Find()
}

func (o Options) dockerInstaller(d *docker.Daemon) docker.Installer {
	in := docker.Installer{Daemon: d, StateDir: o.StateDir, Socket: o.Socket, DryRun: o.DryRun, Out: o.Out}
	switch {
	case o.watching:
		in.Scope = docker.OnlyScripts
	case o.upgrade:
		in.Scope = docker.NoNewRisks
	}
	return in
}

// withDocker installs Docker's runtime wrapper, and merges the outcome with that of the other runtimes. A host with
// Docker needs no CNI network. changed and othersErr are the number of changed files and the error for the other runtimes.
func (o Options) withDocker(ctx context.Context, h host, changed int, othersErr error) (int, error) {
	d := o.dockerd()
	if d == nil {
		return changed, othersErr
	}
	withoutCNI := h.lacksCNI(othersErr)
	automatic := o.upgrade || o.watching
	if automatic && !d.Installed() { // the wrapper changes how containers start, so only an explicit install adds it
		if o.upgrade {
			fmt.Fprintln(o.Out, "Docker was not changed; to filter the first packets of its containers, run: bulkhead-cni install")
		}
		if o.upgrade && withoutCNI {
			return changed, nil
		}
		return changed, othersErr
	}
	o.FailurePolicy = cmp.Or(o.FailurePolicy, o.fallback)
	c, configErr := o.pluginConfig()
	program, err := os.Executable()
	err = errors.Join(err, configErr)
	if err != nil {
		return changed, errors.Join(othersErr, err)
	}
	dockerChanged, err := o.dockerInstaller(d).Install(ctx, program, c, func() error { return o.daemonAnswers(ctx, h) })
	if dockerChanged {
		changed++
	}
	switch {
	case errors.Is(err, docker.ErrUnsupported) && othersErr == nil: // Docker is unsupported, but another runtime was set up
		if !o.watching {
			fmt.Fprintln(o.Out, err)
		}
		return changed, nil
	case withoutCNI: // only the result for Docker matters
		return changed, err
	}
	return changed, cmp.Or(othersErr, err)
}

// lacksCNI reports whether an error of installLists means that the host has no CNI network or no CNI plugins.
func (h host) lacksCNI(err error) bool {
	noPluginDir := errors.Is(err, fs.ErrNotExist) && !h.there(defaultBinDirs...)
	return noPluginDir || errors.Is(err, errNoNetwork)
}

// uninstallDocker removes Docker's runtime wrapper.
func (o Options) uninstallDocker() error {
	if !o.thisHost() {
		return nil
	}
	return o.dockerInstaller(docker.Find()).Uninstall(context.Background())
}

// dockerStatus prints the state of Docker's runtime wrapper, and reports whether dockerd is running.
func (o Options) dockerStatus(ctx context.Context, report *statusReport) bool {
	d := o.dockerd()
	if d == nil {
		return false
	}
	for _, f := range d.Check(ctx) {
		if f.Remedy != "" {
			f.Text += ": " + f.Remedy
		}
		report.line(f.Level <= docker.Risk, "docker", "%s", f.Text)
	}
	return true
}
