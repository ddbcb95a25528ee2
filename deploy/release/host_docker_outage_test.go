//go:build e2e && docker

package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestHostDockerKeepsRunning checks after each event that every container runs that would run without Bulkhead.
func TestHostDockerKeepsRunning(t *testing.T) {
	t.Parallel()
	e := estate{boot(t)}
	e.prepare()
	e.sh(runSleeper("before") + runSleeper("sidecar", "--network container:before"))
	e.sh("apt-get install -qq /share/bulkhead.deb; bulkhead-cni install --failure-policy closed; bulkhead doctor")
	e.sh(runSleeper("after") + runSleeper("gateway", hostGateway))
	e.sh("docker restart before; docker restart sidecar")
	e.allRun("the installation", "before", "after", "gateway")
	e.sh("! journalctl -u docker | grep 'reload configuration'")

	e.sh(writeSettings + "; systemctl restart docker")
	e.startIfTriedTooEarly("sidecar")
	e.allRun("a rewrite of daemon.json", "before", "after", "gateway")

	// An upgrade moves runc.
	e.sh("real=$(realpath /usr/sbin/runc); cp $real /root/runc; rm -f /usr/sbin/runc /usr/bin/runc; mv /root/runc /usr/bin; docker restart after")
	e.sh("mv /usr/local/sbin/runc /root; docker restart after; ! bulkhead doctor; bulkhead-cni install; docker restart after")
	e.allRun("the loss of the wrapper", "after")

	e.sh("echo 'defaultMode: typo' >/etc/bulkhead/bulkheadd.yaml")
	e.reboot()
	e.startIfTriedTooEarly("sidecar")
	e.allRun("a reboot with an invalid configuration", "before", "after", "gateway")
	e.eventually("its alert", "grep 'invalid-config.*bulkheadd.yaml:1:' /var/log/bulkhead/alerts.jsonl")
	e.sh("! bulkhead doctor >/root/doctor; grep '^fail *config' /root/doctor")

	e.bootBroken()
	e.sh("ctr run --rm --cpu-shares 0 --rootfs /root/image other /bin/true") // another user of runc
	e.sh("rm /etc/bulkhead/bulkheadd.yaml")
	e.allRun("the repair", "before", "after", "gateway")

	e.bootBroken()
	e.sh("apt-get purge -qq bulkhead")
	e.allRun("a purge while the daemon is down")
	e.sh("docker restart gateway")
	e.reboot()
	e.startIfTriedTooEarly("sidecar")
	e.allRun("a reboot without Bulkhead")
}

// TestHostDockerUpgrade upgrades from v0.4.0, whose containers name the runtime bulkhead. BULKHEAD_OLD_BIN has its programs.
func TestHostDockerUpgrade(t *testing.T) {
	t.Parallel()
	e := estate{boot(t)}
	e.prepare()
	if err := os.CopyFS(filepath.Join(e.dir, "share/old"), os.DirFS(os.Getenv("BULKHEAD_OLD_BIN"))); err != nil {
		t.Fatalf("BULKHEAD_OLD_BIN: %v", err)
	}
	e.sh(runSleeper("plain"))
	e.sh(`apt-get install -qq /share/bulkhead.deb
		for program in bulkheadd bulkhead-cni; do install /share/old/$program $(command -v $program); done
		systemctl stop bulkheadd; rm -r /var/lib/bulkhead; systemctl start bulkheadd
		bulkhead-cni install; systemctl restart docker`)
	e.sh(runSleeper("named") + runSleeper("gateway", hostGateway))

	t.Log(e.sh("apt-get install -qq --reinstall /share/bulkhead.deb"))
	e.sh(runSleeper("meanwhile") + "docker restart plain named gateway")
	e.allRun("the upgrade", "plain", "named", "gateway", "meanwhile")
	e.reboot()
	e.sh(runSleeper("later") + "docker inspect -f '{{.HostConfig.Runtime}}' later | grep -x runc")
	e.allRun("a reboot", "plain", "named", "gateway", "meanwhile", "later")

	e.sh(writeSettings + "; ! bulkhead doctor >/root/doctor; grep '^fail.* named' /root/doctor; bulkhead-cni install; systemctl restart docker")
	e.allRun("a rewrite of daemon.json and its repair", "plain", "named")

	e.sh("apt-get purge -qq bulkhead; docker restart named gateway")
	e.reboot()
	e.allRun("a purge and a reboot")
}

const hostGateway = "--add-host host:host-gateway"

func runSleeper(name string, flags ...string) string {
	return "docker run -d --restart always --stop-signal KILL --name " + name + " " + strings.Join(flags, " ") + " estate sleep 1d\n"
}

// startIfTriedTooEarly starts a container that joins the network of another, if dockerd has tried it before that one. Up to
// version 28 dockerd starts both concurrently, so this happens without Bulkhead too.
func (e estate) startIfTriedTooEarly(name string) {
	e.t.Helper()
	e.sh(`version=$(docker version -f '{{.Server.Version}}')
		if [ "${version%%.*}" -le 28 ] && docker inspect -f '{{.State.Error}}' ` + name + ` | grep 'cannot join network'; then
			docker start ` + name + `
		fi`)
}

// allRun waits until every container runs, and checks that the named ones have waited for their rules.
func (e estate) allRun(when string, waited ...string) {
	e.t.Helper()
	e.t.Log(when)
	e.eventually("all containers after "+when, `docker ps -a --format '{{.Names}} {{.State}}' >/root/states; ! grep -v ' running$' /root/states`)
	if len(waited) == 0 {
		return
	}
	var workloads []struct {
		Name      string
		StartSeen bool
	}
	if err := json.Unmarshal([]byte(e.sh("bulkhead workloads -o json")), &workloads); err != nil {
		e.t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, w := range workloads {
		seen[w.Name] = w.StartSeen
	}
	for _, name := range waited {
		if !seen[name] {
			e.t.Errorf("after %s, %s did not wait for its rules", when, name)
		}
	}
	e.sh("bulkhead doctor")
}

// bootBroken reboots with a configuration that the daemon rejects and no valid one, and waits until Docker has given up.
func (e estate) bootBroken() {
	e.t.Helper()
	first := e.first()
	e.sh(breakConfig + "; systemctl reboot")
	e.await("Docker after the reboot", func() error {
		if e.first() == first {
			return errors.New("the init process is still the same")
		}
		_, err := e.try("systemctl is-active docker")
		return err
	})
	e.sh("! bulkhead status; ! docker exec after true")
}

// TestHostDockerFrozenDaemon checks that systemd replaces a frozen daemon, and that its rules stay meanwhile.
func TestHostDockerFrozenDaemon(t *testing.T) {
	t.Parallel()
	e := estate{boot(t)}
	e.prepare()
	e.sh("apt-get install -qq /share/bulkhead.deb; bulkhead-cni install")
	e.sh(`docker run -d --stop-signal KILL --name web --label app=web estate nc -ll -p 90 -e echo served
		docker run -d --stop-signal KILL --name client estate sleep 1000`)
	const call = "docker exec client nc -w 1 $(docker inspect -f '{{.NetworkSettings.Networks.bridge.IPAddress}}' web) 90 | grep served"
	e.eventually("a call before the policy", call)
	e.sh(`echo '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web}, spec: {podSelector: {matchLabels: {app: web}}}}' |
		bulkhead policy apply -f - --mode enforce --yes`)

	began := time.Now()
	e.sh("systemctl kill -s STOP bulkheadd")
	if out, err := e.try("bulkhead status"); err == nil || !strings.Contains(out, "does not answer") {
		t.Errorf("status of a frozen daemon: %v: %s", err, out)
	}
	for {
		if _, err := e.try(call); err == nil {
			t.Fatal("a denied call has passed")
		}
		if _, err := e.try("grep 'daemon-down.*it was frozen' /var/log/bulkhead/alerts.jsonl"); err == nil {
			break
		}
		if time.Since(began) > 2*time.Minute {
			t.Fatal("no alert after two minutes:", e.sh("journalctl -u bulkheadd -n 50"))
		}
	}
	t.Log("the sink had the alert after", time.Since(began))
	e.sh("bulkhead status; docker run --rm estate true; journalctl -u bulkheadd | grep -m1 'goroutine '")

	// The new daemon outlives the timeout.
	e.sh("sleep 80; test $(systemctl show -P NRestarts bulkheadd) = 1")
}
