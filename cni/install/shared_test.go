package install

import (
	"os"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

func extended(list, kind string) string {
	return strings.Replace(list, "}]", `},{"type":"`+kind+`"}]`, 1)
}

// watchOnce runs a watch until it has installed the plugin.
func (n *node) watchOnce() {
	n.daemon()
	kill := n.background(n.command("install", "--watch"))
	wait.Until(n.t, "the installation", func() (any, bool) {
		got := n.record()
		return got, !got.Since.IsZero()
	})
	kill()
}

func TestListsOfOtherInstallersGetNoMirror(t *testing.T) {
	for _, tt := range []struct{ file, kind string }{
		{lists + "02-istio-cni.conflist", istioPlugin}, {lists + "05-cilium.conflist", "cilium-cni"}, {podsFile, istioPlugin},
	} {
		n := newNode(t, podsFile, flannel, tt.file, extended(flannel, tt.kind))
		before := n.files()
		n.watchOnce()
		n.wantChain("flannel", tt.kind, pluginName)
		if _, ok := n.files()[copyOf(tt.file)]; ok {
			t.Errorf("%s has a mirror", tt.file)
		}
		n.wantAfterUninstall(before)
	}
}

func TestMirrorOfDerivedListIsRemoved(t *testing.T) {
	const file = lists + "05-cilium.conflist"
	n := newNode(t, file, extended(flannel, "cilium-cni"))
	n.watchOnce()
	n.write(podsFile, flannel)
	n.want(exitOK, copyOf(file)+": removed", "install")
	n.wantChain("flannel", "cilium-cni", pluginName)
}

// Cilium with cni.exclusive renames the other files, and derives its next list from the first of those.
func TestFilesThatCiliumSetAside(t *testing.T) {
	const file = lists + "05-cilium.conflist"
	n := mirrored(t)
	n.write(file, extended(n.files()[podsFile], "cilium-cni"))
	for _, other := range []string{podsFile, copyOf(podsFile)} {
		n.must(os.Rename(n.root+other, n.root+other+setAside))
	}
	n.wantAfterUninstall(map[string]string{file: extended(flannel, "cilium-cni"), podsFile + setAside: flannel})
}

func TestInterruptedReleaseOfName(t *testing.T) {
	n := newNode(t, podsFile, flannel)
	n.must(os.Mkdir(n.root+copyOf(podsFile), 0o755))
	n.watchOnce()
	n.write(podsFile, flannel) // as at boot
	n.wantChain("flannel", pluginName)
}
