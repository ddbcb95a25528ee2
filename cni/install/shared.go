package install

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// Other installers choose their file by its position in the directory, so they can mistake a mirror for the main
// plugin's list. Cilium in chaining mode, and istio-cni with istioOwnedCNIConfig, derive their own list from the first
// other file, and require that list to sort first. Without that option, istio-cni edits the first file and remembers
// its name until it restarts.

const istioPlugin = "istio-cni"

func (c *conflist) has(kind string) bool {
	return slices.ContainsFunc(c.plugins, func(p element) bool { return p.kind == kind })
}

// isDerived reports whether a list was derived from another one that sorts after it in the directory. The other list
// has the same network name and main plugin, but lacks one of this list's plugins.
func (h host) isDerived(n network) bool {
	return slices.ContainsFunc(h.networkFiles(n.folders), func(file string) bool {
		if file <= n.file || isCopy(file) {
			return false
		}
		text, _ := h.read(file) // an unreadable file has no list
		base, err := parseConflist(text)
		if !isList(file) {
			base, err = listOf(text)
		}
		return err == nil && base.name == n.list.name && base.plugins[0].kind == n.list.plugins[0].kind &&
			slices.ContainsFunc(n.list.plugins, func(p element) bool { return p.kind != pluginName && !base.has(p.kind) })
	})
}

// editedByIstio reports whether istio-cni is, or ever was, in a list. The main plugin removes it for a moment whenever
// it rewrites the list.
func (k kept) editedByIstio(n network) bool {
	mark := filepath.Join(k.dir, "istio", n.file)
	if k.there(mark) {
		return true
	}
	if n.list.has(istioPlugin) {
		_ = k.write(mark, nil) // the next pass tries again
	}
	return n.list.has(istioPlugin)
}

func (h host) isLink(file string) bool {
	at, err := h.entry(file)
	if err != nil {
		return false
	}
	info, err := os.Lstat(at)
	return err == nil && info.Mode()&os.ModeSymlink != 0
}

// keepName replaces a removed mirror with a symbolic link to its source if istio-cni may have chosen the mirror.
// Otherwise istio-cni would wait for that file forever, and would no longer add itself when the main plugin rewrites
// the list.
func (o Options) keepName(h host, file, source string) error {
	if list, err := h.readList(source); err != nil || !list.has(istioPlugin) {
		return nil
	}
	at, err := h.entry(file)
	if err == nil {
		err = os.Symlink(filepath.Base(source), at)
	}
	if err == nil {
		fmt.Fprintf(o.Out, "%s: now a link to %s, because istio-cni may use this name; delete it, and then restart istio-cni\n", file, filepath.Base(source))
	}
	return err
}
