//go:build e2e

package runtime

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestNerdctl is the life of containers of nerdctl, which `make engines` builds into KUBE_BIN.
func TestNerdctl(t *testing.T) {
	t.Parallel()
	needs(t, "containerd", "ctr", "runc", "containerd-shim-runc-v2", "iptables")
	path, err := exec.LookPath("containerd")
	if err != nil {
		t.Fatal(err)
	}
	n := nerdctl{newContainerd(t, filepath.Dir(path))}
	n.ctr("-n", "default", "images", "import", n.writeImage("bb.tar", "localhost/bb:1", n.rootfs()))
	for _, file := range []string{"net.d/10-bh.conflist", "net.d/20-bh2.conflist"} { // the harness's own
		if err := os.Remove(n.path(file)); err != nil {
			t.Fatal(err)
		}
	}
	n.nerdctl("network", "create", "shop")
	before := n.lists()
	watch := n.installer("install", "--watch")
	process := n.spawn("watch", watch...)
	n.chained("shop")

	labels := map[string]string{"app": "bad", "of": "image", "bulkhead.dev/from-image": "of,"}
	n.start("bad", "shop", "trap : TERM; "+flood)
	n.start("good", "shop", flood)
	n.wantWorkload("default/bad", "default/bad", labels)
	n.wantSilence("bad", "good")
	n.nerdctl("stop", "-t", "3", "bad") // its DEL comes before that
	n.wantGone("default/bad")
	n.nerdctl("start", "bad")
	n.wantWorkload("default/bad", "default/bad", labels)
	n.wantSilence("bad", "good")
	if received := n.world.received("bad"); received > 0 {
		t.Errorf("%d connections of the bad one got out", received)
	}
	n.nerdctl("network", "create", "later")
	n.chained("later")
	n.published(t, func(name string, args ...string) {
		n.nerdctl(append(append([]string{"run", "-d", "--pull", "never", "--cgroup-parent", "/" + n.cgroup(), "--name", name, "--network", "later"}, args...),
			"localhost/bb:1", "/bin/httpd", "-f", "-p", "80", "-h", "/www")...)
	})

	process.stop(t, unix.SIGTERM)
	n.nerdctl("network", "create", "bare")
	n.start("free", "bare", flood)
	n.eventually("a container without the plugin to be adopted", func() error {
		w, err := n.workload("default/free")
		if err == nil && (w == nil || w.StartSeen || !w.Guarded) {
			err = fmt.Errorf("%+v", w)
		}
		return err
	})
	n.nerdctl("rm", "-f", "free", "learned", "allowed", "closed")
	n.nerdctl("network", "rm", "later", "bare")
	n.run(n.installer("uninstall")...)
	after := n.lists()
	for file, text := range before {
		if after[file] != text {
			t.Errorf("%s: before: %s\nafter the removal: %s", file, text, after[file])
		}
	}
	if strings.Contains(fmt.Sprint(after), "bulkhead-cni") {
		t.Errorf("after the removal the lists are %s", after)
	}
	n.nerdctl("rm", "-f", "good", "bad")
	n.wantGone("default/good")
}

// nerdctl is nerdctl with a containerd on a node.
type nerdctl struct{ *containerd }

func (n nerdctl) nerdctl(args ...string) string {
	n.t.Helper()
	return n.run(append([]string{filepath.Join(os.Getenv("KUBE_BIN"), "nerdctl"), "--address", n.path("containerd.sock"), "--cgroup-manager", "cgroupfs",
		"--cni-path", n.path("plugins"), "--cni-netconfpath", n.path("net.d")}, args...)...)
}

func (n nerdctl) installer(verb string, args ...string) []string {
	return append([]string{filepath.Join(programsDir(n.t), "bulkhead-cni"), verb, "--conf-dir", n.path("net.d"), "--bin-dir", n.path("plugins"),
		"--state-dir", n.path("state"), "--socket", n.path("api.sock")}, args...)
}

// start runs a container whose label is its name.
func (n nerdctl) start(name, network, script string) {
	n.t.Helper()
	n.nerdctl("run", "-d", "--pull", "never", "--cgroup-parent", "/"+n.cgroup(), "--name", name, "--label", "app="+name, "--network", network,
		"localhost/bb:1", "/bin/sh", "-c", script, name)
}

// lists is the text of each network by its file.
func (n nerdctl) lists() map[string]string {
	out := map[string]string{}
	for _, pattern := range []string{"net.d/*.conflist", "net.d/*/*.conflist"} {
		files, _ := filepath.Glob(n.path(pattern))
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				n.t.Fatal(err)
			}
			out[file] = string(text)
		}
	}
	return out
}

// chained waits until the plugin is in a network's list.
func (n nerdctl) chained(network string) {
	n.t.Helper()
	n.eventually("the list of "+network, func() error {
		if !strings.Contains(n.lists()[n.path("net.d/default/nerdctl-"+network+".conflist")], "bulkhead-cni") {
			return errors.New("bulkhead-cni is not in it")
		}
		return nil
	})
}
