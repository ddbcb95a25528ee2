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

// errNoNetwork reports that the main plugin has not written its list yet.
var errNoNetwork = errors.New("no network is configured there yet")

// network is a file from which a runtime reads a network.
type network struct {
	folders
	file string // the current path
	text []byte // its content
	list *conflist
	to   string // the path of the chained list: file, unless that configures a single plugin

	programs [][]string // for each runtime that reads the list, its plugin directories
}

// endings are the extensions that runtimes load. All but the first configure a single plugin.
var endings = []string{".conflist", ".conf", ".json"}

// nerdctlLists matches nerdctl's networks. Those of one containerd namespace are in a subdirectory of that name.
const nerdctlLists = "nerdctl-*.conflist"

// networks reads the lists to add the plugin to. The pod network is the first file by name, or the network that CRI-O
// is configured with. Podman and nerdctl choose a network for each container, so all of nerdctl's lists are included,
// and every list is if o.All is set. Files that have a copy are also included, to keep the copy current.
//
// It returns errNoNetwork if there is no list, and an error for each file that a runtime could not load either.
func (o Options) networks(h host, f folders) ([]network, error) {
	var out []network
	var errs []error
	pods := false // whether the pod network has been found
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
			continue // the file is not a separate network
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
	match, _ := filepath.Match(nerdctlLists, filepath.Base(file)) // the pattern is valid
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

// listFor returns the path and current content of the plugin list to use for a file that configures a single plugin.
// The list is a copy if possible; otherwise it replaces the file.
func (o Options) listFor(h host, file string, single *conflist) (string, *conflist) {
	if !o.noCopy && !single.isThinMultus() {
		if current, err := h.readList(copyOf(file)); err == nil && sameMainPlugin(current, single) {
			return copyOf(file), current
		}
		return copyOf(file), single
	}
	to := strings.TrimSuffix(file, filepath.Ext(file)) + endings[0]
	if was, _, _ := h.kept(o.StateDir).originalOf(to); h.there(to) && was != file { // the file belongs to another program
		to = file + endings[0]
	}
	return to, single
}

// mayServeNomad reports whether Nomad may use a network, or the user has asked for its capability.
func (h host) mayServeNomad(n network) bool {
	return n.conf == nomadConfDir || h.there(nomadSettingsDir) || n.list.hasCapability(portMappings)
}
