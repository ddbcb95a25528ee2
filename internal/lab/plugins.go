package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/invoke"
)

// cniVersions are those that a chain may have, the best first. Debian's plugins know the second only.
var cniVersions = []string{"1.1.0", "1.0.0"}

// pluginFolders are where distributions and runtimes have the reference plugins.
var pluginFolders = []string{"/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni"}

// findPlugins finds the folder of the reference plugins, cni beside our programs or a distribution's, and the
// version of the chain that they can be in.
func (s *State) findPlugins() error {
	want := []string{"bridge", "host-local"}
	for _, name := range []string{"ptp", "bandwidth"} {
		if s.Chain.has(name) {
			want = append(want, name)
		}
	}
	folders := append([]string{filepath.Join(s.Bin, "cni")}, pluginFolders...)
	i := slices.IndexFunc(folders, func(dir string) bool {
		return !slices.ContainsFunc(want, func(name string) bool { _, err := os.Stat(filepath.Join(dir, name)); return err != nil })
	})
	if i < 0 {
		return fmt.Errorf("the CNI plugins %s: not in %s; install them with: apt-get install containernetworking-plugins (in a checkout: make tools)",
			strings.Join(want, ", "), strings.Join(folders, ", "))
	}
	s.Plugins = folders[i]
	for _, name := range want {
		info, err := invoke.GetVersionInfo(context.Background(), filepath.Join(s.Plugins, name), nil)
		if err != nil {
			return fmt.Errorf("%s: asked for its CNI version: %w", filepath.Join(s.Plugins, name), err)
		}
		known := info.SupportedVersions()
		at := slices.IndexFunc(cniVersions, func(v string) bool { return slices.Contains(known, v) })
		if at < 0 {
			return fmt.Errorf("%s: knows CNI %s; want %s", filepath.Join(s.Plugins, name), strings.Join(known, ", "), strings.Join(cniVersions, " or "))
		}
		if s.Speaks == "" || cniVersions[at] < s.Speaks {
			s.Speaks = cniVersions[at]
		}
	}
	return nil
}
