package chain

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	securejoin "github.com/cyphar/filepath-securejoin"

	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const pluginName = "bulkhead-cni"

// PluginDirs are the directories in which the runtime looks for plugins.
type PluginDirs struct {
	Dirs    []string // nil if the runtime does not report them
	Missing bool     // it is certain that none of them has bulkhead-cni
}

// load queries the runtime. If a directory that it reports is a configured one under another path, load substitutes the
// configured path. For example, MicroK8s reports paths with the revision of its snap, whereas the chart uses the
// symbolic link "current".
func (n Node) load(ctx context.Context) *runtimes.LoadedCNI {
	reported := n.Loaded(ctx)
	if reported == nil {
		return nil
	}
	loaded := *reported
	loaded.Dir = preferName(loaded.Root, loaded.Dir, n.ConfDir)
	loaded.BinDirs = nil
	for _, dir := range reported.BinDirs {
		loaded.BinDirs = append(loaded.BinDirs, preferName(loaded.Root, dir, n.BinDir))
	}
	return &loaded
}

// preferName returns name if it leads to dir in the file system at root, and otherwise dir.
func preferName(root, dir, name string) string {
	if name == "" {
		return dir
	}
	resolvedDir, dirErr := securejoin.SecureJoin(root, dir)
	resolvedName, nameErr := securejoin.SecureJoin(root, name)
	sameTarget := dirErr == nil && nameErr == nil && resolvedDir == resolvedName
	if sameTarget || filepath.Clean(dir) == filepath.Clean(name) {
		return name
	}
	return dir
}

// lacksPlugin reports whether the runtime cannot find bulkhead-cni. The daemon may be unable to see the runtime's
// files, so the answer counts only if one of the directories exists.
func lacksPlugin(loaded *runtimes.LoadedCNI) bool {
	stat := func(path string) error {
		path, err := securejoin.SecureJoin(loaded.Root, path)
		if err == nil {
			_, err = os.Stat(path)
		}
		return err
	}
	exists := func(dir string) bool { return stat(dir) == nil }
	mayHavePlugin := func(dir string) bool { return !errors.Is(stat(filepath.Join(dir, pluginName)), fs.ErrNotExist) }
	return loaded.Root != "" && slices.ContainsFunc(loaded.BinDirs, exists) && !slices.ContainsFunc(loaded.BinDirs, mayHavePlugin)
}
