package install

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/cni"
)

// errNoNetwork says that the main plugin has not written its list yet.
var errNoNetwork = errors.New("no network is configured there yet")

// network is a file from which a runtime reads a network.
type network struct {
	folders
	file string // as it is
	text []byte // of it
	list *conflist
	to   string // where the list goes: file, unless that is of a single plugin

	programs [][]string // who reads the list looks for plugins in these folders, the one or the other
}

// endings of the files that runtimes read; all but the first hold a single plugin.
var endings = []string{".conflist", ".conf", ".json"}

// nerdctlLists are nerdctl's networks: those of all its namespaces in the folder itself, those of one in a folder of its
// name.
const nerdctlLists = "nerdctl-*.conflist"

// networks reads the list that a runtime uses for its containers: the first by name, which all of them take, or the
// one that CRI-O is told. Podman and nerdctl choose by name for each container: of nerdctl every list is taken, and with
// All every one of the folder. So is every file that has a copy, which must stay current.
//
// Errors: errNoNetwork; a file that a runtime could not read either.
func (o Options) networks(h host, f folders) ([]network, error) {
	var out []network
	var errs []error
	pods := false // their list is found
	for _, file := range h.networkFiles(f) {
		copied := h.there(copyOf(file))
		if isCopy(file) || copied && h.sourceOf(copyOf(file)) != file {
			continue
		}
		always := o.All || f.conf == nomadConfDir || isOfNerdctl(file) || copied
		if pods && !always {
			continue
		}
		n, err := o.readNetwork(h, f, file)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%w", file, err))
			if pods {
				continue
			}
			return nil, errors.Join(errs...)
		}
		if !slices.ContainsFunc(n.list.plugins, func(p element) bool { return p.kind != "loopback" }) {
			continue // it stands beside the real one
		}
		forPods := !pods && (f.network == "" || f.network == n.list.name)
		if isOfNerdctl(file) {
			n.programs = [][]string{{f.nerdctl}}
		}
		if !isOfNerdctl(file) || forPods && !slices.Contains(f.bins, f.nerdctl) && h.there(f.bins...) {
			n.programs = append(n.programs, f.bins)
		}
		if pods = pods || forPods; forPods || always {
			out = append(out, n)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s: %w", f.conf, errNoNetwork)
	}
	return out, errors.Join(errs...)
}

// networkFiles lists the files that runtimes load, in their order.
func (h host) networkFiles(f folders) (files []string) {
	for _, ending := range endings {
		files = append(files, h.glob(filepath.Join(f.conf, "*"+ending))...)
	}
	slices.Sort(files)
	for _, dir := range h.subfolders(f.conf) {
		files = append(files, h.glob(filepath.Join(dir, nerdctlLists))...)
	}
	return files
}

func isOfNerdctl(file string) bool {
	match, _ := filepath.Match(nerdctlLists, filepath.Base(file)) // the pattern is good
	return match
}

// subfolders lists the folders in a folder of the node.
func (h host) subfolders(dir string) []string {
	return slices.DeleteFunc(h.glob(filepath.Join(dir, "*")), func(path string) bool {
		at, err := h.at(path)
		info, missing := os.Stat(at)
		return err != nil || missing != nil || !info.IsDir()
	})
}

func (o Options) readNetwork(h host, f folders, file string) (n network, err error) {
	n = network{folders: f, file: file, to: file}
	if n.text, err = h.read(file); err != nil {
		return n, err
	}
	if isList(file) {
		n.list, err = parseConflist(n.text)
	} else if n.list, err = listOf(n.text); err == nil {
		n.to, n.list = o.listFor(h, file, n.list)
	}
	if err != nil {
		return n, err
	}
	if v := n.list.version; !slices.Contains(cni.Versions.SupportedVersions(), v) && !n.list.several {
		err = fmt.Errorf(" cniVersion %q: want one of %s; older ones pass no prevResult",
			v, strings.Join(cni.Versions.SupportedVersions(), ", "))
	}
	return n, err
}

// listFor returns the path and current content of the list for a single plugin's file: a copy, or else a list that
// replaces the file.
func (o Options) listFor(h host, file string, single *conflist) (string, *conflist) {
	if !o.noCopy && !single.isThinMultus() {
		if current, err := h.readList(copyOf(file)); err == nil && sameMainPlugin(current, single) {
			return copyOf(file), current
		}
		return copyOf(file), single
	}
	to := strings.TrimSuffix(file, filepath.Ext(file)) + endings[0]
	if was, _, _ := h.kept(o.StateDir).originalOf(to); h.there(to) && was != file { // it belongs to another program
		to = file + endings[0]
	}
	return to, single
}
