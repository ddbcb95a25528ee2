package runtime

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestNetavark is the life of containers under a Podman that calls no CNI plugin, and our hook instead.
func TestNetavark(t *testing.T) {
	t.Parallel()
	p, _ := newPodman(t, byNetavark)
	p.pod("network", "create", "--subnet", "10.88.1.0/24", "bh2")
	hook := []string{filepath.Join(programsDir(t), "bulkhead-cni"), "hook"}
	p.run(append(hook, "install", "--dir", p.path("hooks.d"), "--socket", p.path("api.sock"))...)
	p.firstPacket(t)
	p.restart(t)
	p.pods(t)
	p.shared(t)
	p.userNamespace(t)
	p.connect(t)
	p.published(t, func(name string, args ...string) { p.serve(name, args...) })
	p.unusedPort()
	p.hookWithoutDaemon(t)
	p.run(append(hook, "uninstall", "--dir", p.path("hooks.d"))...)
	p.adoptedLater(t)
}

// unusedPort verifies that a published port is known although it has had no client, so that protect asks about it.
func (p podman) unusedPort() {
	p.serve("mail", "-p", "2465:465")
	p.eventually("its published port", func() error {
		w, err := p.workload("default/mail")
		if err == nil && (w == nil || !slices.Equal(w.Published, []string{"TCP/465"})) {
			err = fmt.Errorf("got %+v, want the published port TCP/465", w)
		}
		return err
	})
	p.pod("rm", "-f", "-t", "0", "mail")
	p.wantGone("default/mail")
}

// adoptedLater verifies that a container that Podman started without the hook gets its rules while it runs, and is
// reported.
func (p podman) adoptedLater(t *testing.T) {
	p.start("free", "--label", "app=bad")
	p.eventually("rules without the hook", func() error {
		w, err := p.workload("default/free")
		if err == nil && (w == nil || w.StartSeen || w.Service != "default/bad" || !w.Guarded) {
			err = fmt.Errorf("%+v", w)
		}
		return err
	})
	p.eventually("an alert of it", func() error {
		list, err := p.api.Alerts(t.Context(), "tamper", 0)
		if err == nil && !strings.Contains(fmt.Sprintf("%s", list), "Podman started it without Bulkhead's plugin or hook") {
			err = fmt.Errorf("%s", list)
		}
		return err
	})
}

// serve runs a container with a web server.
func (p podman) serve(name string, args ...string) {
	p.t.Helper()
	args = append([]string{"run", "-d", "--name", name, "--cgroup-parent", "/" + p.cgroup()}, args...)
	p.pod(append(args, "localhost/bb:1", "/bin/httpd", "-f", "-p", "80", "-h", "/www")...)
}

// shared: a container in another's network is no workload, nor is one on the host's or without any.
func (p podman) shared(t *testing.T) {
	for _, network := range []string{"container:good", "host", "none"} {
		p.pod("run", "--rm", "--network", network, "--label", "app=shared", "--cgroup-parent", "/"+p.cgroup(), "localhost/bb:1", "/bin/true")
		p.start("shared", "--network", network, "--label", "app=shared")
		if w, err := p.workload("default/shared"); err != nil || w != nil {
			t.Errorf("--network %s became a workload: %+v, %v", network, w, err)
		}
		p.pod("rm", "-f", "-t", "0", "shared")
	}
	p.wantWorkload("default/good", "default/good", map[string]string{"app": "good"})
}

// userNamespace: the network comes after the hook, and rules are there before both.
func (p podman) userNamespace(t *testing.T) {
	p.start("mapped", "--label", "app=bad", "--uidmap", "0:100000:5000")
	p.eventually("its address", func() error {
		w, err := p.workload("default/mapped")
		if err == nil && (w == nil || len(w.Addrs) != 1 || !w.Guarded) {
			err = fmt.Errorf("%+v", w)
		}
		return err
	})
	p.wantWorkload("default/mapped", "default/bad", map[string]string{"app": "bad"})
	time.Sleep(1500 * time.Millisecond) // it connects from its first instruction, and each second
	if received := p.world.received("mapped"); received > 0 {
		t.Errorf("%d connections of a container with a user namespace got out", received)
	}
	p.pod("stop", "-t", "0", "mapped") // with a user namespace, "rm -f" races with Podman's own cleanup and can fail with EBUSY
	p.wantGone("default/mapped")
}

// connect: networks that come and go while a container runs are its own, and no tampering.
func (p podman) connect(t *testing.T) {
	p.start("two", "--label", "app=two", "--network", "bh")
	p.pod("network", "connect", "bh2", "two")
	p.wantNetworks("default/two", "10.88.0.", "10.88.1.")
	p.pod("network", "disconnect", "bh", "two")
	p.wantNetworks("default/two", "10.88.1.")
	p.pod("rm", "-f", "-t", "0", "two")
	p.wantGone("default/two")
	p.wantQuiet()
}

// wantNetworks waits until a workload has an address of each network, and no other.
func (n *node) wantNetworks(name string, prefixes ...string) {
	n.t.Helper()
	n.eventually(name+" on "+strings.Join(prefixes, " and "), func() error {
		w, err := n.workload(name)
		if err != nil || w == nil {
			return errors.Join(errors.New("not there"), err)
		}
		ok := len(w.Addrs) == len(prefixes) && w.Guarded
		for i := range min(len(prefixes), len(w.Addrs)) {
			ok = ok && strings.HasPrefix(w.Addrs[i], prefixes[i])
		}
		if !ok {
			return fmt.Errorf("addresses %v, guarded %v", w.Addrs, w.Guarded)
		}
		return nil
	})
}

// wantQuiet waits for the time in which a false alert would come.
func (n *node) wantQuiet() {
	n.t.Helper()
	time.Sleep(3500 * time.Millisecond)
	list, err := n.api.Alerts(n.t.Context(), "tamper", 0)
	if err != nil {
		n.t.Fatal(err)
	}
	for _, a := range list {
		n.t.Errorf("alert: %s", a)
	}
}

// hookWithoutDaemon: nothing starts without rules, what stops is not held up, and a daemon that comes back knows
// what ran on. With failurePolicy open a container starts, and gets its rules later.
func (p podman) hookWithoutDaemon(t *testing.T) {
	p.stopDaemon()
	out, err := p.try(p.argv(p.runArgs("early", "--label", "app=good")...)...)
	const sentence = "bulkheadd is unreachable: the container would start without its rules; try again later"
	if err == nil || !strings.Contains(out, sentence) {
		t.Errorf("run without the daemon: %v; want %q in\n%s", err, sentence, out)
	}
	p.pod("rm", "-f", "-t", "0", "early")
	p.pod("stop", "-t", "0", "bad")
	hook := []string{filepath.Join(programsDir(t), "bulkhead-cni"), "hook", "install", "--dir", p.path("hooks.d"), "--socket", p.path("api.sock")}
	p.run(append(hook, "--failure-policy", "open")...)
	p.start("open", "--label", "app=bad")
	p.startDaemon()
	p.wantGone("default/bad")
	p.wantWorkload("default/good", "default/good", map[string]string{"app": "good"})
	p.eventually("the open one to be adopted", func() error {
		w, err := p.workload("default/open")
		if err == nil && (w == nil || w.StartSeen || w.Service != "default/bad" || !w.Guarded) {
			err = fmt.Errorf("%+v", w)
		}
		return err
	})
	p.run(hook...)
}
