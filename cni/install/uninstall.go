package install

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/bulkhead-firewall/bulkhead/cni"
)

// reloadWait exceeds the time, at most a second, for which a runtime keeps using a replaced list.
var reloadWait = 2 * time.Second

// Uninstall removes the plugin from every chain. A list that is unchanged since the installation is restored byte for
// byte; from any other, only the plugin's element is removed. The program stays while a container's DEL may call it,
// and then removes itself; see [Funcs].
func (o Options) Uninstall() error {
	release, err := o.lock()
	if err != nil {
		return err
	}
	defer release()
	h := host{o.Root}
	if o.thisHost() && h.there(hookFile) {
		if o.DryRun {
			fmt.Fprintf(o.Out, "would remove %s\n", hookFile)
		} else if err := RemoveHook(o.Out, cni.HooksDir); err != nil {
			return err
		}
	}
	if err := o.uninstallDocker(); err != nil {
		return err
	}
	runtimeFolders, err := h.findFolders(o.ConfDir, o.BinDir)
	if err != nil {
		return err
	}
	changed, err := o.unchainAll(h, runtimeFolders)
	if err != nil {
		return err // a list may still name the program
	}
	wait := time.Duration(0)
	if changed {
		wait = reloadWait
	}
	var errs []error
	for _, f := range runtimeFolders {
		errs = append(errs, o.removeProgram(h, append(slices.Clone(f.bins), f.nerdctl), wait))
	}
	if err := errors.Join(errs...); err != nil || o.DryRun {
		return err
	}
	return o.removeState(h)
}

// removeState removes the backups, the record and the lock file.
func (o Options) removeState(h host) error {
	dir, err := h.at(h.kept(o.StateDir).dir)
	if err != nil {
		return err
	}
	lock := filepath.Join(filepath.Dir(dir), lockFile)
	return errors.Join(os.RemoveAll(dir), os.RemoveAll(lock))
}

// unchainAll removes the plugin from all directories, and reports whether it was in any. Another installer that has just
// read a chained list may write it back with the plugin. After each change, unchainAll therefore waits for the runtimes to
// reload their lists and checks again, until a pass finds nothing to remove.
func (o Options) unchainAll(h host, runtimeFolders []folders) (bool, error) {
	for pass := range maxFights {
		var errs []error
		changed := 0
		for _, f := range runtimeFolders {
			o.clean(h, f)
			n, err := o.unchain(h, f)
			changed += n
			errs = append(errs, err)
		}
		if err := errors.Join(errs...); err != nil || changed == 0 {
			return pass > 0, err // there is a later pass only if an earlier one changed a file
		}
		time.Sleep(reloadWait)
	}
	return true, errors.New("another program keeps adding bulkhead-cni to the chain, so the CNI plugin stays; " +
		"remove it from that program's configuration, and uninstall again")
}

// unchain removes every reference to the plugin from a directory, and returns the number of files that it changed.
func (o Options) unchain(h host, f folders) (changed int, err error) {
	if !o.DryRun {
		if err := h.kept(o.StateDir).reconcileCopies(f); err != nil {
			return 0, err
		}
	}
	changed, listsErr := o.unchainLists(h, f)
	removed, err := o.removeCopies(h, f, func(string) bool { return true })
	dropIns, dropInErr := o.removeDropIns(h, f, func(string) bool { return true })
	removed += dropIns
	err = errors.Join(listsErr, err, dropInErr)
	if err != nil || o.DryRun {
		return changed + removed, err
	}
	embedding, err := h.editAll(f, unchainDelegates)
	for _, file := range embedding {
		fmt.Fprintf(o.Out, "%s: removing bulkhead-cni from its delegates\n", file)
	}
	return changed + removed + len(embedding), err
}

// unchainLists removes our element from all lists of a directory, including those that are not in use. Derived
// lists come last, so that they are not derived again from a chained one.
func (o Options) unchainLists(h host, f folders) (changed int, err error) {
	var errs []error
	files := h.networkFiles(f)
	renamed := h.glob(filepath.Join(f.conf, "*"+setAside))
	for _, file := range slices.Backward(append(files, renamed...)) {
		if name := strings.TrimSuffix(file, setAside); !isList(name) || isCopy(name) {
			continue
		}
		text, err := h.read(file)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if !strings.Contains(string(text), pluginName) {
			continue
		}
		list, err := parseConflist(text)
		if err != nil {
			err = fmt.Errorf("%s:%w; nothing was changed there: take the element %q out by hand", file, err, pluginName)
			errs = append(errs, err)
			continue
		}
		if list.ours() >= 0 {
			errs = append(errs, o.restore(h, file, list))
			if !o.DryRun {
				changed++
			}
		}
	}
	return changed, errors.Join(errs...)
}

// restore replaces a list by its original, or removes the plugin's element if the list has changed.
func (o Options) restore(h host, file string, list *conflist) error {
	k := h.kept(o.StateDir)
	target, text, err := k.originalOf(file)
	outcome := "as it was before"
	if err != nil || !k.holds(k.installed(file), list.text) {
		if len(list.plugins) == 1 {
			return fmt.Errorf("%s: bulkhead-cni is the only plugin in it; nothing was changed there: "+
				"remove the file, which defines no network", file)
		}
		target = file
		text = list.without()
		outcome = "removed bulkhead-cni and kept the changes that other programs made"
	}
	if o.DryRun {
		fmt.Fprintf(o.Out, "%s", diff.Diff(file, list.text, target, text))
		return nil
	}
	if target == file || !h.there(target) { // do not overwrite a newer file that the main plugin has written
		if err := h.replace(target, text, 0o644, file, nil); err != nil {
			return err
		}
	}
	if target != file {
		if err := h.remove(file); err != nil {
			return err
		}
	}
	fmt.Fprintf(o.Out, "%s: %s\n", target, outcome)
	return nil
}

// removeProgram removes the plugin, unless a DEL may still call it.
func (o Options) removeProgram(h host, bins []string, wait time.Duration) error {
	for _, dir := range bins {
		file := filepath.Join(dir, pluginName)
		if !h.there(file, filepath.Join(dir, leavingMark)) {
			continue
		}
		if o.DryRun {
			o.previewRemoval(h, file)
			continue
		}
		pending, err := h.removeUnused(dir, wait)
		switch {
		case err != nil:
			return err
		case len(pending) == 0:
			fmt.Fprintf(o.Out, "%s: removed\n", file)
		default:
			fmt.Fprintf(o.Out, "%s stays because the runtime calls it when these containers stop or restart; "+
				"it removes itself after the last one: %s\n", file, names(pending))
		}
	}
	return nil
}

// previewRemoval prints whether the plugin at file would be removed.
func (o Options) previewRemoval(h host, file string) {
	if pending := h.attachments(); h.remembersChains() && len(pending) > 0 {
		fmt.Fprintf(o.Out, "%s would stay until these have ended: %s\n", file, names(pending))
		return
	}
	fmt.Fprintf(o.Out, "would remove %s\n", file)
}

// names joins the workload names of sorted attachments.
func names(attachments []Attachment) string {
	var out []string
	for _, a := range attachments {
		out = append(out, a.Name)
	}
	return strings.Join(slices.Compact(out), ", ")
}

// crioAndMultusDirs are directories whose presence indicates CRI-O or Multus. Both run DEL with the plugin list that a
// container was created with, whereas containerd uses the current list.
var crioAndMultusDirs = []string{"/run/crio", "/var/lib/cni/multus"}

// there reports whether any of the paths exists.
func (h host) there(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return len(h.glob(path)) > 0 })
}

// runsPods reports whether a runtime other than Podman calls CNI plugins.
func (h host) runsPods() bool {
	return h.there(cni.ContainerdSockets...) || h.there(crioAndMultusDirs...)
}

// remembersChains reports whether a DEL may call a plugin that is no longer in any list. It assumes so if the runtime
// is unknown, as in a container that sees few of the node's files.
func (h host) remembersChains() bool {
	return !h.there(cni.ContainerdSockets...) || h.there(crioAndMultusDirs...) || h.there("/run/libpod")
}
