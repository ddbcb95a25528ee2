package install

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestBinDirMustBeTheRuntimes(t *testing.T) {
	for _, tt := range []struct {
		name     string
		files    []string
		reported []string
		refusal  string
	}{
		{"it has the main plugin", []string{plugins + "flannel", ""}, nil, ""},
		{"it has other plugins", []string{plugins + "ptp", ""}, nil, ""},
		{"it has no plugins yet", nil, nil, ""},
		{"the runtime reports it", nil, []string{"/usr/lib/cni", "/opt/cni/bin/"}, ""},
		{"the runtime reports another", []string{plugins + "flannel", ""}, []string{"/home/kubernetes/bin"}, "the runtime uses /home/kubernetes/bin"},
		{"CRI-O names it", []string{"/etc/crio/crio.conf", "[crio.network]\nplugin_dirs = ['/usr/libexec/cni', '/opt/cni/bin/']"}, nil, ""},
		{"CRI-O names another", []string{"/etc/crio/crio.conf", "[crio.network]\nplugin_dirs = ['/usr/libexec/cni']"}, nil, "the runtime uses /usr/libexec/cni"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := newNode(t, append(tt.files, podsFile, flannel)...)
			n.status.Store(&api.Status{CNIConfDir: lists, CNIBinDirs: tt.reported})
			n.daemon()
			before, args := n.files(), []string{"install", "--conf-dir", lists, "--bin-dir", plugins}
			if tt.refusal == "" {
				n.want(exitOK, "", args...)
				n.wantChain("flannel", pluginName)
				return
			}
			n.want(exitError, tt.refusal, args...)
			if diff := cmp.Diff(before, n.files()); diff != "" {
				t.Errorf("files changed (-want +got):\n%s", diff)
			}
		})
	}
}

func TestUnconfirmedBinDirIsAWarning(t *testing.T) {
	n := newNode(t, podsFile, flannel)
	n.daemon()
	n.want(exitOK, "has none of the plugins", "install", "--conf-dir", lists, "--bin-dir", plugins)
}

// An upgrade of K3s before October 2024 moves its plugins. Pods start again once the chain does not name the plugin.
func TestPluginDirectoryMoves(t *testing.T) {
	n := newNode(t, podsFile, flannel)
	n.status.Store(&api.Status{CNIConfDir: lists, CNIBinDirs: []string{plugins}})
	n.daemon()
	args := []string{"install", "--conf-dir", lists, "--bin-dir", plugins}
	n.want(exitOK, "", args...)
	n.status.Store(&api.Status{CNIConfDir: lists, CNIBinDirs: []string{"/new/bin"}, CNIPluginMissing: true})
	n.want(exitError, "does not find bulkhead-cni in /new/bin", args...)
	n.wantChain("flannel")
	// The directory is a link that leads elsewhere than the installer's mount.
	n.status.Store(&api.Status{CNIConfDir: lists, CNIBinDirs: []string{plugins}, CNIPluginMissing: true})
	n.want(exitError, "stays out of the chain", args...)
	n.wantChain("flannel")
	n.status.Store(&api.Status{CNIConfDir: lists, CNIBinDirs: []string{plugins}})
	n.want(exitOK, "", args...)
	n.wantChain("flannel", pluginName)
}

// Nomad has a directory of its own, chooses a list for each job, and starts its lists with loopback.
func TestNomadNetworks(t *testing.T) {
	const list = `{"cniVersion":"1.0.0","name":"jobs","plugins":[{"type":"loopback"},{"type":"bridge"}]}`
	n := newNode(t, nomadConfDir+"/a.conflist", list, nomadConfDir+"/b.conflist", list)
	n.daemon()
	n.want(exitOK, "b.conflist: bulkhead-cni is now last", "install")
	if got, _ := os.ReadFile(n.root + nomadConfDir + "/a.conflist"); !strings.Contains(string(got), `"portMappings":true`) {
		t.Errorf("the plugin does not ask for the host ports: %s", got)
	}
	n.want(exitOK, "a.conflist: as it was before", "uninstall")
}
