//go:build e2e

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// TestHost follows docs/guides/install.md on a host with systemd and Podman. An upgrade and a reboot must not break
// allowed traffic or pass denied traffic, and a purge must restore the host.
func TestHost(t *testing.T) {
	t.Parallel()
	h := boot(t)
	h.sh(importBusybox)
	before := h.traces()
	h.sh("apt-get install -qq /share/bulkhead.deb")
	h.sh("systemctl is-active bulkheadd bulkhead-holder")
	h.sh("bulkhead-cni install; bulkhead-cni status; bulkhead doctor")

	const serve = "nc -ll -p 90 -e cat"
	h.sh("podman run -d --name web --label app=web --ip 10.88.0.99 --restart always localhost/bb:1 sh -c '" + serve + "'")
	h.sh("podman run -d --name friend --label app=friend --restart always localhost/bb:1 sh -c 'while sleep 1; do while sleep .1 && date; do :; done | nc 10.88.0.99 90 >>/tmp/got; done'")
	h.eventually("the call in the graph", "bulkhead graph | grep -A1 default/friend | grep 'default/web TCP/90'")
	h.sh("bulkhead policy generate >/root/shop.yaml; bulkhead policy apply -f /root/shop.yaml --dry-run; bulkhead policy apply -f /root/shop.yaml --mode enforce --yes")
	h.sh("podman run -d --name bad --label app=bad --restart always localhost/bb:1 sh -c 'while sleep .1; do echo let through | timeout 1 nc 10.88.0.99 90 >>/tmp/got; echo >>/tmp/tries; done'")
	works := func(when string) {
		t.Helper()
		h.eventually(when+", the friend's connection goes on", lines("friend", "got")+"; n=$(lines); sleep .5; [ $(lines) -gt $n ]")
		h.eventually(when+", the other one tries", lines("bad", "tries")+"; [ $(lines) -gt 2 ]")
		h.sh("! podman exec bad grep . /tmp/got")
	}
	works("after the installation")

	processes := "systemctl show -P MainPID bulkhead-holder; podman exec friend pidof nc"
	held := h.sh(processes)
	h.sh("apt-get install -qq --reinstall /share/bulkhead.deb")
	works("after an upgrade")
	if now := h.sh(processes); now != held {
		t.Errorf("the upgrade replaced the holder, or ended a connection: %s, then %s", held, now)
	}

	// However long the daemon takes: containers that start with the host wait for it.
	h.sh("mkdir /etc/systemd/system/bulkheadd.service.d; printf '[Service]\\nExecStartPre=sleep 3\\n' >/etc/systemd/system/bulkheadd.service.d/slow.conf")
	h.reboot()
	works("after a reboot")
	if alerts := h.sh("bulkhead alerts --kind tamper -o json"); strings.Contains(alerts, "default/") {
		t.Errorf("after a reboot: %s", alerts)
	}
	h.sh("rm -r /etc/systemd/system/bulkheadd.service.d; bulkhead doctor")

	h.sh("! journalctl -u bulkheadd -u bulkhead-holder | grep -i 'not permitted'") // by their units
	h.sh("apt-get remove -qq bulkhead")
	h.eventually("the policy's end", "podman exec bad grep through /tmp/got")
	h.sh("podman rm -f -t 0 -a; apt-get purge -qq bulkhead")
	if after := h.traces(); after != before {
		t.Errorf("not as it was before the installation: %s\nnow: %s", before, after)
	}
}

// TestHostUnits checks that the deb respects the administrator's choices about its units.
func TestHostUnits(t *testing.T) {
	t.Parallel()
	h := boot(t)
	const install = "dpkg -i --no-triggers /share/bulkhead.deb"
	for _, step := range []struct{ name, script, want string }{
		{"policy-rc.d forbids a start", "printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d; " + install, "enabled inactive"},
		{"upgrade of a disabled daemon", "rm /usr/sbin/policy-rc.d; systemctl disable -q bulkheadd; " + install, "disabled inactive"},
		{"installation after a removal", "dpkg -r --no-triggers bulkhead; " + install, "enabled active"},
		{"removal with a broken configuration", "cd /etc/bulkhead; echo 'defaultMode: typo' >bulkheadd.yaml; dpkg -r --no-triggers bulkhead; " +
			"rm bulkheadd.yaml; " + install, "enabled active"},
	} {
		h.sh(step.script)
		if got := h.sh("echo -n $(systemctl is-enabled bulkheadd) $(systemctl is-active bulkheadd)"); got != step.want {
			t.Errorf("%s: the unit is %s, want %s", step.name, got, step.want)
		}
	}
}

// TestHostCNI verifies that the plugin is chained into every network of Podman's CNI backend, and that containers can
// be restarted after the package is removed.
func TestHostCNI(t *testing.T) {
	t.Parallel()
	h := boot(t)
	h.sh("mkdir -p /usr/lib/cni; cp /share/cni/* /usr/lib/cni; printf '[network]\nnetwork_backend = \"cni\"\n' >>/etc/containers/containers.conf")
	if out, err := h.try("podman info"); err != nil && strings.Contains(out, "cni support is not enabled") {
		t.Logf("this Podman calls no CNI plugin, so there is nothing to prove with it: %s", out)
		return
	}
	h.sh(importBusybox + "; podman network create second")
	before := h.traces()
	h.sh("apt-get install -qq /share/bulkhead.deb; bulkhead-cni install; bulkhead-cni status; bulkhead doctor")
	h.sh("podman run -d --name web --network podman,second localhost/bb:1 sleep 1d; bulkhead workloads | grep 'default/web .* yes .*,'")
	h.sh("apt-get purge -qq bulkhead")
	h.sh("podman restart -t 0 web; podman rm -f -t 0 web")
	if after := h.traces(); after != before {
		t.Errorf("not as it was before the installation: %s\nnow: %s", before, after)
	}
}

// TestHostRPM verifies that the rpm behaves like the deb. They call the same scripts with different arguments.
func TestHostRPM(t *testing.T) {
	t.Parallel()
	h := boot(t)
	h.sh(importBusybox)
	before := h.traces()
	const rpm = "rpm --force-debian "
	h.sh(rpm + "-i /share/bulkhead.rpm; " + rpm + "-V bulkhead; systemctl is-active bulkheadd bulkhead-holder; systemctl is-enabled bulkheadd bulkhead-holder")
	h.sh("bulkhead-cni install; bulkhead doctor; podman run -d --name web localhost/bb:1 sleep 1d; bulkhead workloads | grep 'default/web .* yes'")

	// An upgrade keeps the configuration, the holder, and what the owner made of the units.
	h.sh("echo 'defaultMode: alert' >/etc/bulkhead/bulkheadd.yaml; systemctl disable -q bulkheadd")
	const processes = "systemctl show -P MainPID bulkhead-holder; podman exec web pidof sleep"
	held := h.sh(processes)
	h.sh(rpm + "-U --replacepkgs /share/bulkhead.rpm; ! systemctl is-enabled bulkheadd; bulkhead workloads | grep 'default/web .* alert .* yes'")
	if now := h.sh(processes); now != held {
		t.Errorf("the upgrade replaced the holder, or ended a container: %s, then %s", held, now)
	}

	h.sh(rpm + "-e bulkhead; podman rm -f -t 0 web; cat /etc/bulkhead/bulkheadd.yaml; rm -r /etc/bulkhead /var/lib/bulkhead /var/log/bulkhead")
	if after := h.traces(); after != before {
		t.Errorf("not as it was before the installation: %s\nnow: %s", before, after)
	}
}

// importBusybox makes an image that has busybox and nothing else.
const importBusybox = `cd /share; mkdir -p root/bin root/tmp; cp $(command -v busybox) root/bin
	for a in $(busybox --list); do [ $a = busybox ] || ln -s busybox root/bin/$a; done
	tar -C root -c . | podman import -q - localhost/bb:1`

// lines returns a shell function that counts the lines of a file in a container.
func lines(container, file string) string {
	return fmt.Sprintf("lines() { podman exec %s sh -c 'wc -l </tmp/%s'; }", container, file)
}

// host is a container that runs systemd.
type host struct {
	t     *testing.T
	dir   string
	ended chan struct{} // closed when its process has exited
}

// boot starts a host that has the packages as /share/bulkhead.deb and /share/bulkhead.rpm, and the reference CNI plugins.
func boot(t *testing.T) *host {
	h := &host{t, t.TempDir(), make(chan struct{})}
	cmd := exec.Command("../../test/host/boot.sh", h.dir)
	log, err := os.Create(filepath.Join(h.dir, "console"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var exit error
	go func() {
		exit = cmd.Wait()
		close(h.ended)
	}()
	t.Cleanup(func() {
		err := cmd.Process.Signal(syscall.SIGTERM)
		<-h.ended
		if err = errors.Join(err, exit); err != nil || t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Errorf("the host's end: %v; its console ends with %s", err, text[max(0, len(text)-2000):])
		}
	})
	h.eventually("a running system", "systemctl is-system-running")
	packages, err := packagesOfBin()
	for format, data := range packages {
		err = errors.Join(err, os.WriteFile(filepath.Join(h.dir, "share/bulkhead."+format), data, 0o644))
	}
	if err := errors.Join(err, os.CopyFS(filepath.Join(h.dir, "share/cni"), os.DirFS("../../bin/cni"))); err != nil {
		t.Fatal(err)
	}
	return h
}

// packagesOfBin returns packages of the programs in bin/, by format.
var packagesOfBin = sync.OnceValues(func() (map[string][]byte, error) { return testPackages("../..", "deb", "rpm") })

// first returns the ID of the host's init process.
func (h *host) first() string {
	nspawn, _ := os.ReadFile(filepath.Join(h.dir, "nspawn"))
	pid := strings.TrimSpace(string(nspawn))
	children, _ := os.ReadFile("/proc/" + pid + "/task/" + pid + "/children")
	return strings.TrimSpace(string(children))
}

func (h *host) try(script string) (string, error) {
	first := h.first()
	if _, err := strconv.Atoi(first); err != nil {
		return "", errors.New("it is not up")
	}
	cmd := exec.Command("nsenter", "-t", first, "-a", "sh", "-ec", script)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// sh runs a script on the host, all of whose commands must succeed.
func (h *host) sh(script string) string {
	h.t.Helper()
	out, err := h.try(script)
	if err != nil {
		h.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return out
}

// await waits until check returns nil. It fails the test as soon as the host has exited.
func (h *host) await(what string, check func() error) {
	h.t.Helper()
	wait.For(h.t, what, func() error {
		select {
		case <-h.ended:
			h.t.Fatalf("the host exited while waiting for %s", what)
		default:
		}
		return check()
	})
}

// eventually waits until a script succeeds on the host.
func (h *host) eventually(what, script string) {
	h.t.Helper()
	h.await(what, func() error {
		if out, err := h.try(script); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

func (h *host) reboot() {
	h.t.Helper()
	first := h.first()
	h.sh("systemctl reboot")
	h.await("the reboot", func() error {
		if h.first() == first {
			return errors.New("the init process is still the same")
		}
		return nil
	})
	h.eventually("a running system after the reboot", "systemctl is-system-running")
}

// traces is all that an installation may leave.
func (h *host) traces() string {
	h.t.Helper()
	return h.sh(`
		find /etc/cni /etc/containers /opt/cni /usr/share/containers /usr/lib/cni /usr/libexec/cni 2>/dev/null | sort
		find /etc/cni /etc/containers /usr/share/containers -type f ! -name cni.lock -exec sha256sum {} + | sort -k 2
		find /etc /run /usr/bin /usr/lib/systemd /var/lib /var/log -xdev -name '*bulkhead*' ! -path '/var/lib/containers/*'
		nft list tables | grep bulkhead || true
		systemctl list-units --all --plain --no-legend '*bulkhead*'`)
}
