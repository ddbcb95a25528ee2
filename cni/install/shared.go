package install

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Other installers choose their file by its position in the directory, so they can mistake a copy for the main
// plugin's list:
//
//   - Cilium in chaining mode, and istio-cni with istioOwnedCNIConfig, derive their own list from the first other
//     file; see derived.go.
//   - istio-cni remembers the name of the file that it edits or derives from, until it restarts.
//   - Cilium with cni.exclusive renames all other files, and still derives its list from them.

const (
	istioPlugin = "istio-cni"
	// setAside is the suffix that Cilium gives to the files that it renames.
	setAside = ".cilium_bak"
)

// istioWait exceeds the time that istio-cni needs to react to a change of the directory.
var istioWait = 5 * time.Second

// hasIstio reports whether istio-cni is installed. Its program is there before it chooses a file, and stays while the
// main plugin rewrites the list.
func (h host) hasIstio(f folders) bool {
	hasProgram := func(dir string) bool { return h.there(filepath.Join(dir, istioPlugin)) }
	hasPlugin := func(file string) bool {
		list, err := h.readList(file)
		return err == nil && list.has(istioPlugin)
	}
	return slices.ContainsFunc(f.bins, hasProgram) || slices.ContainsFunc(h.networkFiles(f), hasPlugin)
}

// releaseName makes istio-cni give up the name of a removed copy.
//
// If the file were simply missing, istio-cni would wait for it forever. A link to the source would not help: istio-cni
// would replace it with a regular file, which hides the main plugin's later changes. But if istio-cni cannot read the
// file, it exits, and chooses another file when the kubelet restarts it. releaseName causes that read error by briefly
// creating a directory with the copy's name. Runtimes ignore directories.
func (o Options) releaseName(h host, file string) error {
	at, err := h.entry(file)
	if err == nil {
		err = os.Mkdir(at, 0o755)
	}
	if err != nil {
		return named(err, file)
	}
	fmt.Fprintf(o.Out, "%s: if istio-cni used this file, it restarts now\n", file)
	time.Sleep(istioWait)
	return h.remove(file)
}

// removeRemainsOfCopies removes the copies that Cilium has renamed, which are no longer updated, and the directory of an
// interrupted [Options.releaseName].
func (h host) removeRemainsOfCopies(f folders) error {
	dirs := slices.DeleteFunc(h.subfolders(f.conf), func(dir string) bool { return !isCopy(dir) })
	renamed := h.glob(filepath.Join(f.conf, "*"+copySuffix+setAside))
	var errs []error
	for _, file := range append(dirs, renamed...) {
		errs = append(errs, h.remove(file))
	}
	return errors.Join(errs...)
}
