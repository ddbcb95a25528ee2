package install

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Options are the settings of the commands. Paths are as the node sees them, without Root.
type Options struct {
	Root              string // where the node's file system is mounted; empty: /
	ConfDir           string // the runtime's CNI configuration directory; if empty, read from its configuration
	BinDir            string // the runtime's plugin directory; if empty, read from its configuration
	StateDir          string // for backups of the original lists
	Socket            string // of the daemon
	FailurePolicy     string // if empty, the previous choice, or auto
	All               bool   // chain all networks of the directory, not only the pod network
	DryRun            bool
	Wait              time.Duration // how long to wait for a network and the daemon
	fallback          string        // see [Options.defaultPolicy]
	podman            string        // Podman's network backend; see [cni.PodmanBackend]
	noCopy, noCopySet bool          // the value of --no-copy, and whether it was given
	upgrade           bool          // the value of --upgrade
	watching          bool          // the installer keeps running, so it can keep mirrors current
	contest           *contest      // nil unless watching

	Out io.Writer // receives a line for each change
}

// Install adds the plugin to the chain of every runtime that it finds. If it is already chained, only the program is
// updated. Each step leaves a valid chain, so an interruption does not break the node's network. A file that an error
// names is unchanged.
func (o Options) Install(ctx context.Context) error {
	release, err := o.lock()
	if err != nil {
		return err
	}
	defer release()
	o = o.withPodman(ctx)
	changed, err := o.install(ctx)
	deadline := time.Now().Add(o.Wait)
	for isNotReady(err) && time.Now().Before(deadline) && ctx.Err() == nil {
		select {
		case <-time.After(min(watchSoon, time.Until(deadline))):
		case <-ctx.Done():
		}
		changed, err = o.install(ctx)
	}
	if err == nil && changed == 0 && !o.DryRun {
		fmt.Fprintln(o.Out, "bulkhead-cni is installed already; nothing was changed")
	}
	if err == nil && changed > 0 && o.thisHost() && !o.DryRun && !o.upgrade {
		o.printNextSteps(ctx)
	}
	return err
}

// isNotReady reports whether err means that the network or the daemon is not available yet.
func isNotReady(err error) bool {
	var daemon *noDaemonError
	return errors.Is(err, errNoNetwork) || errors.As(err, &daemon)
}

// install is Install without the lock. It returns the number of lists that it changed.
func (o Options) install(ctx context.Context) (changed int, err error) {
	h := host{o.Root}
	k := h.kept(o.StateDir)
	o.fallback = o.defaultPolicy(k)
	if !o.noCopySet {
		o.noCopy = k.record().NoCopy
	}
	if o.podman == "netavark" {
		changed, err = o.hook(ctx, h)
	}
	if err == nil && (o.podman != "netavark" || h.runsPods()) {
		var lists int
		lists, err = o.installLists(ctx, h)
		changed += lists
		awaitsNetwork := o.Wait > 0 || o.watching
		if o.podman == "netavark" && !awaitsNetwork && h.lacksCNI(err) { // as with a containerd that runs no pods
			err = nil
		}
	}
	changed, err = o.withDocker(ctx, h, changed, err)
	if err != nil || o.DryRun {
		return changed, err
	}
	return changed, o.recordSuccess(k)
}

// installLists chains the networks of all runtimes.
func (o Options) installLists(ctx context.Context, h host) (changed int, err error) {
	runtimeFolders, err := h.findFolders(o.ConfDir, o.BinDir)
	if err != nil {
		return 0, err
	}
	var errs, noNetworkErrs []error
	for _, f := range runtimeFolders {
		n, err := o.installIn(ctx, h, f)
		if errors.Is(err, errNoNetwork) {
			noNetworkErrs = append(noNetworkErrs, err)
		} else {
			errs = append(errs, err)
		}
		// Copies are removed last, after the plugin was added to the list that runtimes will load instead.
		chained := err == nil
		_, err = o.removeCopies(h, f, func(file string) bool { return o.isObsoleteCopy(h, file, chained) })
		changed += n
		errs = append(errs, err)
	}
	if len(noNetworkErrs) == len(runtimeFolders) { // a missing network is an error only if no runtime has one
		errs = append(errs, noNetworkErrs...)
	}
	return changed, errors.Join(errs...)
}

// isObsoleteCopy reports whether a copy should be removed. chained is true if the plugin was added to all networks of the
// copy's directory.
func (o Options) isObsoleteCopy(h host, file string, chained bool) bool {
	// An empty copy is a placeholder, which keeps the runtime from loading a network until that network is chained.
	if h.holds(file, nil) {
		return chained
	}
	unwanted := o.noCopy && chained
	return unwanted || h.sourceOf(file) == ""
}

// installIn chains the networks of one directory.
func (o Options) installIn(ctx context.Context, h host, f folders) (changed int, err error) {
	o.clean(h, f)
	if !o.DryRun {
		k := h.kept(o.StateDir)
		err = k.reconcileCopies(f)
		if err == nil && !o.noCopy {
			err = k.undoRenames(f)
		}
		if err != nil {
			return 0, err
		}
	}
	if _, err := o.removeDropIns(h, f, h.isAlone); err != nil {
		return 0, err
	}
	networks, err := o.networks(h, f)
	if slices.ContainsFunc(networks, func(n network) bool { return n.dropIn != "" && o.ignoresDropIn(ctx, h, n) }) {
		f.mayIgnoreDropIn = true
		networks, err = o.networks(h, f)
	}
	if err != nil && !errors.Is(err, errNoNetwork) {
		err = fmt.Errorf("%w; nothing was changed there", err)
	}
	for _, n := range networks {
		listChanged, chainErr := o.maintainNetwork(ctx, h, n)
		if listChanged {
			changed++
		}
		if chainErr == nil {
			continue
		}
		// All lists of a directory may fail with the same error, which is reported once.
		if err == nil || !strings.Contains(err.Error(), chainErr.Error()) {
			err = errors.Join(err, chainErr)
		}
	}
	if changed > 0 && f.resetBy != "" {
		fmt.Fprintf(o.Out, "%s: containerd 1.x reads this folder, because its import %s replaces all settings of CRI\n", f.conf, f.resetBy)
	}
	if _, dropInErr := o.removeDropIns(h, f, h.isListed); dropInErr != nil { // the plugin must not be called twice
		err = errors.Join(err, dropInErr)
	}
	if errors.Is(err, errPluginNotFound) { // no container can start while a list names a plugin that the runtime cannot find
		_, unchainErr := o.unchain(h, f)
		err = errors.Join(err, unchainErr)
	}
	return changed, err
}

// installNetwork chains one network and updates its mirror. It reports whether the list changed.
func (o Options) installNetwork(ctx context.Context, h host, n network) (bool, error) {
	k := h.kept(o.StateDir)
	o.FailurePolicy = cmp.Or(o.FailurePolicy, k.failurePolicyOf(n, o.fallback))
	if n.dropIn != "" { // a rewritten list keeps it, so it needs no mirror
		return o.chainByDropIn(ctx, h, n)
	}
	mirror := copyOf(n.file)
	hasMirror := isList(n.file) && h.there(mirror)
	mirrored := hasMirror || o.wantsMirror(h, n)
	changed, err := o.chain(ctx, h, n)
	switch {
	case err != nil || !mirrored:
		return changed, err
	case h.isDerived(n):
		return changed, o.removeCopy(h, n.folders, mirror)
	case o.DryRun:
		return changed, nil
	}
	mirrorLost := h.there(k.mirrored(mirror)) && !h.there(mirror) // another program had removed the plugin
	return changed || mirrorLost, k.mirror(n.file)
}

// chain puts the plugin into one list, and reports whether that changed it.
func (o Options) chain(ctx context.Context, h host, n network) (bool, error) {
	programs, err := o.installProgram(ctx, h, n)
	if err != nil {
		return false, err
	}
	section := o.sectionFor(h, n)
	chained := n.list.ours() >= 0
	inDelegates := !bytes.Equal(unchainDelegates(n.list.text), n.list.text)
	if chained && n.list.hasSettings(section) && !inDelegates {
		return false, nil
	}
	list := n.list
	if chained {
		if list, err = parseConflist(list.without()); err != nil {
			return false, fmt.Errorf("%s: without our element: %w; nothing was changed there", n.file, err)
		}
	}
	after := unchainDelegates(list.with(section))
	if _, err := parseConflist(after); err != nil {
		return false, fmt.Errorf("%s: with our element: %w; nothing was changed there", n.file, err)
	}
	if o.DryRun {
		fmt.Fprintf(o.Out, "%s", diff.Diff(n.file, n.text, n.to, after))
		return false, nil
	}
	if err := o.putList(h, n, after); err != nil {
		return false, err
	}
	fmt.Fprintf(o.Out, "%s: bulkhead-cni is now last in the chain of network %q, after %s; the program is %s\n",
		n.to, list.name, list.kinds(), strings.Join(programs, " and "))
	return true, nil
}

// putList backs up a list and replaces it. If the new list takes the place of a single plugin's file, that file is removed
// only after the list is written, so that the runtime always finds a network.
func (o Options) putList(h host, n network, after []byte) error {
	if err := h.kept(o.StateDir).put(n, after); err != nil {
		return err
	}
	if err := h.replace(n.to, after, 0o644, n.file, nil); err != nil {
		return err
	}
	if n.to != n.file && !isCopy(n.to) {
		return h.remove(n.file)
	}
	return nil
}

// sectionFor returns the plugin's element for a network.
func (o Options) sectionFor(h host, n network) section {
	s := o.section()
	if h.mayServeNomad(n) {
		s.Capabilities[portMappings] = true
	}
	return s
}

func (o Options) section() section {
	s := section{
		Type:          pluginName,
		FailurePolicy: o.FailurePolicy,
		Capabilities:  map[string]bool{"io.kubernetes.cri.pod-annotations": true, "dns": true},
	}
	if o.FailurePolicy == policyAuto {
		s.FailurePolicy, s.Auto = "", o.StateDir
	}
	if o.Socket != api.DefaultSocket {
		s.Socket = o.Socket
	}
	return s
}
