package install

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
)

// installProgram copies the plugin for each runtime that reads a network, and returns the paths of the copies. It fails
// if containers could not start with the plugin in the chain.
func (o Options) installProgram(ctx context.Context, h host, n network) (paths []string, err error) {
	program, err := ownProgram()
	if err != nil {
		return nil, err
	}
	if n.list.ours() < 0 && !h.there(copyOf(n.file)) { // if the list has a copy, containers already depend on the daemon
		if err := o.daemonAnswers(ctx, h); err != nil {
			return nil, err
		}
		if err := o.checkBinDir(ctx, h, n); err != nil {
			return nil, err
		}
	}
	for _, bins := range n.programs {
		path, err := o.copyProgram(h, bins, program)
		if err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, o.checkPluginFound(ctx, h, n)
}

// copyProgram copies the plugin to the first writable directory and returns its path. The copy is test-run before it gets
// its final name. This keeps a list from naming a program that cannot start, because it is built for another architecture
// or lies on a noexec mount.
func (o Options) copyProgram(h host, bins []string, program []byte) (string, error) {
	var errs []error
	for _, dir := range bins {
		file := filepath.Join(dir, pluginName)
		if o.DryRun {
			if !h.holds(file, program) {
				fmt.Fprintf(o.Out, "would copy this program to %s\n", file)
			}
			return file, nil
		}
		err := h.writeProgram(dir, program)
		if err == nil {
			return file, nil
		}
		errs = append(errs, err)
	}
	return "", errors.Join(errs...)
}

// writeProgram puts the plugin into a directory, and removes the mark of an earlier uninstallation.
func (h host) writeProgram(dir string, program []byte) error {
	mark, err := h.lockMark(dir, 0) // hold the lock, so that a concurrent DEL cannot remove the new copy
	if err == nil {
		defer mark.Close()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file := filepath.Join(dir, pluginName)
	if !h.holds(file, program) {
		if err := h.replace(file, program, 0o755, "", runs); err != nil {
			return err
		}
	}
	return h.remove(filepath.Join(dir, leavingMark))
}

// runs verifies that a file can be executed as a plugin.
func runs(file string) error {
	cmd := exec.Command(file)
	cmd.Env = []string{"CNI_COMMAND=VERSION", "CNI_NETNS=none", "CNI_IFNAME=none", "CNI_PATH=none"}
	out, err := cmd.CombinedOutput()
	var startErr *fs.PathError
	switch {
	case errors.As(err, &startErr): // another architecture, or a noexec mount
		return fmt.Errorf("a copy of this program cannot be started from there: %w", errors.New(startErr.Err.Error()))
	case err != nil || !bytes.Contains(out, []byte("supportedVersions")):
		return fmt.Errorf("a copy of this program does not respond there: %w %s", err, bytes.TrimSpace(out))
	}
	return nil
}
