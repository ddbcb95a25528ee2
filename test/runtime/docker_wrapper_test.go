package runtime

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func (d *docker) wantStartSeen(name string) {
	d.t.Helper()
	if w, err := d.workload("default/" + name); err != nil || w == nil || !w.StartSeen {
		d.t.Errorf("the start of %s did not wait for its rules: %+v, %v", name, w, err)
	}
}

// wantStates waits until containers have the given states, separated by spaces.
func (d *docker) wantStates(want string, names ...string) {
	d.t.Helper()
	d.eventually("the states of "+strings.Join(names, ", "), func() error {
		out := d.docker(append([]string{"inspect", "-f", "{{.State.Status}}"}, names...)...)
		if got := strings.Join(strings.Fields(out), " "); got != want {
			return fmt.Errorf("got %s, want %s", got, want)
		}
		return nil
	})
}

func (d *docker) restartDocker() {
	d.process.stop(d.t, unix.SIGTERM)
	d.startDocker()
}

// bulkhead runs the command-line tool, and returns its output and whether it succeeded.
func (d *docker) bulkhead(args ...string) (string, bool) {
	out, err := d.try(append([]string{"env", "BULKHEAD_SOCKET=" + d.path("api.sock"), filepath.Join(programsDir(d.t), "bulkhead")}, args...)...)
	return out, err == nil
}

// firstPacketsAfterConnect checks that policy applies to the first connections of containers that started without a network.
func (d *docker) firstPacketsAfterConnect(t *testing.T) {
	const calls = "for i in $(seq 20000); do echo $0 | nc -w 1 192.0.2.1 9999 2>/dev/null & usleep 10000; done"
	for _, app := range []string{"bad", "good"} {
		name := "unplugged-" + app
		d.docker("run", "-d", "--name", name, "--network", "none", "--label", "app="+app, "bb:1", "/bin/sh", "-c", calls, name)
		d.wantStartSeen(name)
		if s, err := d.api.Status(t.Context()); err != nil || len(s.Degraded) > 0 {
			t.Errorf("degraded workloads: %+v, %v", s.Degraded, err)
		}
		d.docker("network", "disconnect", "none", name)
		d.docker("network", "connect", "shop", name)
		d.wantNetworks("default/"+name, "10.98.")
	}
	d.wantSilence("unplugged-bad", "unplugged-good")
	d.docker("rm", "-f", "unplugged-bad", "unplugged-good")
	if received := d.world.received("unplugged-bad"); received > 0 {
		t.Errorf("%d denied connections were delivered", received)
	}
}

// connectedLater checks a container that was created without a network, and to which no policy applies. The periodic
// search may happen to find it before Docker's event arrives. That shows nothing, so another container takes its place.
func (d *docker) connectedLater(t *testing.T) {
	const attempts = 4
	for i := range attempts {
		name := fmt.Sprint("later", i)
		d.docker("run", "-d", "--name", name, "--network", "none", "bb:1", "/bin/sleep", "1000")
		if w, err := d.workload("default/" + name); w != nil || err != nil {
			t.Errorf("it is a workload without a network: %+v, %v", w, err)
		}
		d.docker("network", "disconnect", "none", name)
		d.docker("network", "connect", "shop", name)
		d.wantRules(name)
		bySearch := strings.Contains(d.run("cat", d.daemon.log), `msg="running container adopted" workload=default/`+name)

		d.docker("restart", "-t", "0", name)
		d.wantStartSeen(name)
		d.docker("rm", "-f", name)
		if !bySearch {
			return
		}
	}
	t.Errorf("only the periodic search found each of %d connected containers", attempts)
}

// TestDockerRestartPolicy checks which containers run after a boot on which the daemon was late, and that the printed
// restart keeps a shared network.
func TestDockerRestartPolicy(t *testing.T) {
	t.Parallel()
	d := newDocker(t, "--live-restore=false")
	d.useDefaultPaths()
	d.plugin("install", "--failure-policy", "closed")
	for _, args := range []string{"web --restart always", "sidecar --restart unless-stopped --network container:web", "once", "stopped --restart unless-stopped"} {
		d.docker(strings.Fields("run -d --stop-signal KILL --name " + args + " bb:1 /bin/sleep 1000")...)
	}
	d.docker("stop", "stopped")
	d.stopDaemon()
	d.restartDocker()
	d.startDaemon()
	d.wantStates("running running exited exited", "web", "sidecar", "once", "stopped")
	d.wantStartSeen("web")

	d.eventually("the restart command", func() error {
		if w, err := d.workload("default/web"); err != nil || w == nil || w.Restart != "docker restart web && docker restart sidecar" {
			return fmt.Errorf("%+v, %v", w, err)
		}
		return nil
	})

	d.listsHostNetwork(t)
	d.crashesWithoutDaemon(t)
	d.pluginCrashes(t)

	d.stopDaemon()
	d.restartDocker()
	d.plugin("uninstall")
	d.wantStates("running running exited exited", "web", "sidecar", "once", "stopped")
}

// TestDockerQuarantineUnderSwitch checks that only a container in quarantine waits for the daemon.
func TestDockerQuarantineUnderSwitch(t *testing.T) {
	t.Parallel()
	d := newDocker(t)
	d.useDefaultPaths()
	d.plugin("install", "--failure-policy", "closed")
	for _, name := range []string{"web", "web-admin"} {
		d.docker("run", "-d", "--stop-signal", "KILL", "--name", name, "--restart", "always", "bb:1", "/bin/sleep", "1000")
	}
	d.mustBulkhead("quarantine", "default/web", "--yes")
	d.stopDaemon()

	d.mustBulkhead("mode", "--all", "learn")
	d.docker("restart", "web-admin")
	if out, err := d.try(d.argv("restart", "web")...); err == nil || !strings.Contains(out, "web is in quarantine") {
		t.Errorf("restart in quarantine: %v: %s", err, out)
	}
	d.docker("run", "--rm", "--name", "web-2", "--label", "app=other", "bb:1", "/bin/sleep", "0")
	run := d.argv("run", "--rm", "--name", "job", "--label", "bulkhead.dev/service-name=web", "bb:1", "/bin/sleep", "0")
	if out, err := d.try(run...); err == nil || !strings.Contains(out, "job is in quarantine") {
		t.Errorf("a new container of the service: %v: %s", err, out)
	}
	if out, ok := d.bulkhead("mode", "--all", "learn"); !ok || !strings.Contains(out, "web is in quarantine") {
		t.Errorf("the switch does not name the container that it leaves stopped: %s", out)
	}
	d.wantStates("exited running", "web", "web-admin")

	d.startDaemon()
	d.wantStates("running running", "web", "web-admin")
	d.wantStartSeen("web")
}

// listsHostNetwork checks that every container on the host network is listed, although they share a namespace.
func (d *docker) listsHostNetwork(t *testing.T) {
	for _, name := range []string{"host-a", "host-b"} {
		d.docker("run", "-d", "--name", name, "--network", "host", "bb:1", "/bin/sleep", "1000")
	}
	list, err := d.api.Unprotected(t.Context())
	if err != nil || len(list) != 2 || !list[0].HostNetwork || !list[1].HostNetwork {
		t.Errorf("got %+v, %v; want both containers on the host network", list, err)
	}
	d.docker("rm", "-f", "host-a", "host-b")
}

// crashesWithoutDaemon checks containers that exit while the daemon is down: their programs do not run without rules, they
// come back, and one that the user stops meanwhile stays stopped.
func (d *docker) crashesWithoutDaemon(t *testing.T) {
	names := []string{"always", "limited", "unwanted"}
	for i, policy := range []string{"always", "on-failure:1", "always"} {
		d.docker("run", "-d", "--stop-signal", "KILL", "--name", names[i], "--restart", policy, "bb:1", "/bin/sh", "-c", "echo ran; sleep 1000")
		d.eventually("the output of "+names[i], func() error { return d.wantOutput(names[i], "ran") })
	}
	d.stopDaemon()
	for _, name := range names {
		d.run("sh", "-c", "kill -KILL $0", d.docker("inspect", "-f", "{{.State.Pid}}", name))
	}
	d.eventually("the refusals", func() error {
		if notes, _ := filepath.Glob(d.path("api.sock.refused/[0-9a-f]*")); len(notes) < len(names) {
			return fmt.Errorf("%q", notes)
		}
		return nil
	})
	d.docker("stop", "unwanted")
	if err := d.wantOutput("always", "ran"); err != nil {
		t.Error(err)
	}
	d.startDaemon()
	for _, name := range names[:2] {
		d.eventually("the second run of "+name, func() error { return d.wantOutput(name, "ran\nran") })
	}
	d.wantStates("running running exited", names...)
	d.docker(append([]string{"rm", "-f"}, names...)...)
}

// pluginCrashes checks a container that exits while bulkhead-cni crashes: its program does not run without rules, and it
// comes back after the repair.
func (d *docker) pluginCrashes(t *testing.T) {
	install := d.pluginArgs("install")
	original := install[0]
	install[0] = d.path("bulkhead-cni")
	d.run("cp", original, install[0])
	d.run(install...)
	d.docker("run", "-d", "--stop-signal", "KILL", "--name", "refused", "--restart", "always", "bb:1", "/bin/sh", "-c", "echo ran; sleep 1000")
	d.eventually("the output of the container", func() error { return d.wantOutput("refused", "ran") })

	d.run("install", d.write("crash", "#!/bin/sh\nexit 2"), install[0])
	d.run("sh", "-c", "kill -KILL $0", d.docker("inspect", "-f", "{{.State.Pid}}", "refused"))
	d.wantStates("exited", "refused")
	if err := d.wantOutput("refused", "ran"); err != nil {
		t.Error(err)
	}
	d.run("install", original, d.path("repaired"))
	d.run("mv", d.path("repaired"), install[0])
	d.eventually("the second run", func() error { return d.wantOutput("refused", "ran\nran") })
	d.wantStartSeen("refused")
	d.docker("rm", "-f", "refused")
}

func (d *docker) wantOutput(name, want string) error {
	if got := d.docker("logs", name); got != want {
		return fmt.Errorf("%s printed %q, want %q", name, got, want)
	}
	return nil
}

// TestDockerRegistered follows a host whose real runc has the wrapper's path, until that runc moves away.
func TestDockerRegistered(t *testing.T) {
	t.Parallel()
	needs(t, "docker-compose")
	d := newDocker(t, "--live-restore=false")
	d.useDefaultPaths()
	d.run("sh", "-c", `ln -s "$(command -v runc)" /usr/local/sbin/runc`)
	d.write("shop/production.env", "PASSWORD=real\n")
	d.write("shop/data/table", "orders\n")
	d.write("shop/deploy/compose.yaml", `services:
  db: {image: "bb:1", command: [/bin/sleep, "1000"], stop_signal: SIGKILL, restart: always, container_name: db,
       environment: {PASSWORD: "${PASSWORD:-example}"}, volumes: ["./data:/data"]}`)
	shell := func(script string) { d.run("env", "DOCKER_HOST=unix://"+d.path("docker.sock"), "sh", "-ec", script) }
	shell("cd " + d.path("shop") + "; docker-compose -p shop --project-directory . --env-file production.env -f deploy/compose.yaml up -d")
	install := func() string {
		out := d.plugin("install")
		if strings.Contains(out, "systemctl restart docker") {
			d.restartDocker()
		}
		return out
	}
	if out := install(); !strings.Contains(out, "is another program") || !strings.Contains(out, "must keep it") {
		t.Errorf("the installation does not name its reason and risk: %s", out)
	}
	d.wantStates("running", "db")
	d.wantRules("db")
	d.bypassIsReported(t)

	out, _ := d.bulkhead("doctor")
	_, advice, _ := strings.Cut(out, "docker-compose ")
	advice, _, _ = strings.Cut(advice, "\n")
	shell("docker-compose " + advice)
	if got := d.docker("exec", "db", "/bin/sh", "-c", "echo $PASSWORD $(cat /data/table)"); got != "real orders" {
		t.Errorf("after docker compose %s: %s", advice, got)
	}
	d.wantStartSeen("db")

	d.run("sh", "-c", "rm /usr/local/sbin/runc; echo {} >/etc/docker/daemon.json")
	if out, ok := d.bulkhead("doctor"); ok || !strings.Contains(out, `db: cannot start without the runtime "bulkhead"`) {
		t.Errorf("doctor does not report the lost entry: %s", out)
	}
	install()
	d.restartDocker()
	d.wantStates("running", "db")
	d.wantStartSeen("db")
	if runtime := d.docker("info", "-f", "{{.DefaultRuntime}}"); runtime != "runc" {
		t.Errorf("default runtime with the wrapper: %s", runtime)
	}
	d.docker("rm", "-f", "db")
	d.plugin("install")
	if got := d.run("cat", "/etc/docker/daemon.json"); strings.Contains(got, "bulkhead") {
		t.Errorf("no container needs the entry: %s", got)
	}
}

// bypassIsReported checks the output about the container db, whose runtime does not wait for rules.
func (d *docker) bypassIsReported(t *testing.T) {
	if out, ok := d.bulkhead("doctor"); ok || !strings.Contains(out, "db: created with a runtime that does not wait") {
		t.Errorf("doctor: %s", out)
	}
	const policy = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: default},
  spec: {podSelector: {matchLabels: {com.docker.compose.service: db}}, policyTypes: [Ingress, Egress]}}`
	if out, ok := d.bulkhead("policy", "apply", "--yes", "-f", d.write("db.yaml", policy)); !ok {
		t.Fatal(out)
	}
	if out, _ := d.bulkhead("protect", "-n", "shop"); !strings.Contains(out, "the first packets of db were not filtered") {
		t.Errorf("protect: %s", out)
	}
}
