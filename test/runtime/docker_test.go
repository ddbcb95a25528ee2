package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// docker is dockerd on a node, with its state in the node's folder.
type docker struct {
	*node
	process *process
	flags   []string // additional ones for dockerd
}

func newDocker(t *testing.T, flags ...string) *docker {
	t.Helper()
	needs(t, "dockerd", "docker", "runc", "iptables")
	d := &docker{node: newNode(t), flags: flags}
	d.startDocker()
	d.docker("import", d.writeRootfs(), "bb:1")
	return d
}

func (d *docker) startDocker() {
	d.t.Helper()
	flags := d.flags
	if strings.Contains(d.run("dockerd", "--help"), "--oom-score-adjust") { // its default needs CAP_SYS_RESOURCE
		flags = append([]string{"--oom-score-adjust", "0"}, flags...)
	}
	flags = append(strings.Fields(os.Getenv("DOCKERD_FLAGS")), flags...)
	path := "PATH=/usr/local/sbin:" + os.Getenv("PATH") // it begins like that of systemd
	d.process = d.spawn("dockerd", append([]string{"env", path, "dockerd",
		"--host", "unix://" + d.path("docker.sock"), "--pidfile", d.path("docker.pid"), "--data-root", d.path("docker"),
		"--bip", "10.99.0.1/24", "--default-address-pool", "base=10.98.0.0/16,size=24", "--cgroup-parent", "/" + d.cgroup(), "--live-restore"},
		flags...)...)
	d.awaitReady(d.process, func() error {
		_, err := d.try(d.argv("version")...)
		return err
	})
}

func (d *docker) argv(args ...string) []string {
	return append([]string{"docker", "--host", "unix://" + d.path("docker.sock")}, args...)
}

func (d *docker) docker(args ...string) string { d.t.Helper(); return d.run(d.argv(args...)...) }

// start runs a container, and waits until it has its rules. They must follow from its start, before the periodic search
// for unprotected containers finds it. That search may win by chance, but not every time.
func (d *docker) start(name string, args ...string) {
	d.t.Helper()
	foundBySearch := func() int {
		return strings.Count(d.run("cat", d.daemon.log), `msg="running container adopted" workload=default/`+name+" ")
	}
	for range 5 {
		before := foundBySearch()
		d.docker(append([]string{"run", "-d", "--name", name}, args...)...)
		d.wantRules(name)
		if foundBySearch() == before {
			return
		}
		d.docker("rm", "-f", name)
		d.wantGone("default/" + name)
	}
	d.t.Fatalf("%s got its rules from the periodic search, want them from its start", name)
}

func (d *docker) wantRules(name string) {
	d.t.Helper()
	d.eventually("rules of "+name, func() error {
		w, err := d.workload("default/" + name)
		if err == nil && (w == nil || w.Applied.IsZero() || !w.Guarded || w.Error != "") {
			err = fmt.Errorf("%+v", w)
		}
		return err
	})
}

// TestDocker is the life of containers of Docker, which are adopted when they run.
func TestDocker(t *testing.T) {
	t.Parallel()
	d := newDocker(t)
	d.adopted(t)
	d.names(t)
	d.connect(t)
	d.published(t, func(name string, args ...string) {
		d.start(name, append(args, "bb:1", "/bin/httpd", "-f", "-p", "80", "-h", "/www")...)
	})
	d.restarts(t)
}

// TestDockerWrapper follows a Docker host from bulkhead-cni install to uninstall. The node has its own /etc, /run and
// /usr/local/sbin.
func TestDockerWrapper(t *testing.T) {
	t.Parallel()
	d := newDocker(t)
	d.useDefaultPaths()
	const original = "{ \"max-concurrent-downloads\":   2 }\n"
	d.run("sh", "-c", `printf %s "$0" >/etc/docker/daemon.json`, original)
	d.olderThanTheDaemon(t)

	d.plugin("install", "--upgrade")
	if out, err := d.try(d.pluginArgs("status")...); err == nil || !strings.Contains(out, "does not wait for rules") {
		t.Errorf("an upgrade added the wrapper: %s", out)
	}
	d.plugin("install")
	if out := d.plugin("install"); !strings.Contains(out, "nothing was changed") {
		t.Errorf("second installation: %s", out)
	}
	d.plugin("status")
	d.docker("restart", "-t", "0", "older")
	d.wantStartSeen("older")
	d.firstPackets(t)
	d.firstPacketsAfterConnect(t)
	d.hostResolver(t)
	d.earlyCall(t)
	d.projects(t)
	d.connectedLater(t)
	d.withoutDaemon(t)

	d.plugin("uninstall")
	d.stopDaemon()
	d.docker("restart", "-t", "0", "good")
	if got := d.run("sh", "-c", "cat /etc/docker/daemon.json; find /etc/docker /usr/local/sbin -name 'bulkhead*' -o -name runc"); got != strings.TrimSpace(original) {
		t.Errorf("left behind: %s", got)
	}
	if strings.Contains(d.run("cat", d.process.log), "reload configuration") {
		t.Error("dockerd was reloaded")
	}
}

// useDefaultPaths links the socket and pidfile of dockerd to where the installer expects them.
func (d *docker) useDefaultPaths() {
	d.run("ln", "-s", d.path("docker.sock"), d.path("docker.pid"), "/run")
	d.run("mkdir", "-p", "/etc/docker")
	d.run("rm", "-rf", d.path("etc/cni")) // the node's copy; a network in it would make the installer write to /usr or /opt
}

func (d *docker) pluginArgs(args ...string) []string {
	return append([]string{filepath.Join(programsDir(d.t), "bulkhead-cni")}, append(args, "--state-dir", d.path("state"), "--socket", d.path("api.sock"))...)
}

func (d *docker) plugin(args ...string) string { d.t.Helper(); return d.run(d.pluginArgs(args...)...) }

// firstPackets checks that policy applies to the first connections of a new container, and of a restarted one.
func (d *docker) firstPackets(t *testing.T) {
	d.docker("network", "create", "shop")
	d.docker("run", "-d", "--name", "bad", "--network", "shop", "--label", "app=bad", "bb:1", "/bin/sh", "-c", flood, "bad")
	d.wantWorkload("default/bad", "default/bad", map[string]string{"app": "bad"})
	d.docker("restart", "-t", "0", "bad")
	d.docker("run", "-d", "--name", "good", "--label", "app=good", "bb:1", "/bin/sh", "-c", flood, "good")
	d.wantSilence("bad", "good")
	d.wantWorkload("default/bad", "default/bad", map[string]string{"app": "bad"})
	if received := d.world.received("bad"); received > 0 {
		t.Errorf("%d denied connections were delivered", received)
	}
	d.docker("rm", "-f", "bad")
	d.wantGone("default/bad")
}

// projects checks the names of short jobs: two projects whose service names would be equal, and containers without labels,
// of which two are named like the service of a project.
func (d *docker) projects(t *testing.T) {
	const call = "echo job | nc -w 1 192.0.2.1 9999"
	if _, err := d.api.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "learn"}); err != nil {
		t.Fatal(err)
	}
	for _, names := range [][2]string{{"a-b", "c"}, {"a", "b-c"}} {
		d.docker("run", "--rm", "--label", "com.docker.compose.project="+names[0], "--label", "com.docker.compose.service="+names[1], "bb:1", "/bin/sh", "-c", call)
	}
	for _, name := range []string{"wiki", "a-b-c"} {
		d.docker("run", "--rm", "--name", name, "bb:1", "/bin/sh", "-c", call)
	}
	d.docker("run", "-d", "--name", "x-y", "bb:1", "/bin/sleep", "1000")
	d.docker("run", "--rm", "--label", "com.docker.compose.project=x", "--label", "com.docker.compose.service=y", "bb:1", "/bin/sh", "-c", call)
	d.docker("rm", "-f", "x-y")

	all := []string{"a-b-c", "a.b-c", "wiki", "standalone-a-b-c", "x.y"}
	for scope, want := range map[string][]string{"a-b": {"a-b-c"}, "a": {"a.b-c"}, "x": {"x.y"}, "default": all} {
		d.eventually("the policies of "+scope, func() error {
			text, err := d.api.Generate(t.Context(), scope, "", "native")
			for _, name := range all {
				if strings.Contains(text, "{name: "+name+",") != slices.Contains(want, name) {
					return fmt.Errorf("want %v, got %s (%v)", want, text, err)
				}
			}
			return err
		})
	}

	// Under the emergency switch, containers would start without the daemon.
	if _, err := d.api.Apply(t.Context(), api.ApplyRequest{Do: api.DoLift}); err != nil {
		t.Fatal(err)
	}
}

// withoutDaemon checks both failure policies, and that a release raises no alert.
func (d *docker) withoutDaemon(t *testing.T) {
	d.plugin("install", "--failure-policy", "closed")
	d.stopDaemon()
	d.run(filepath.Join(programsDir(t), "bulkheadd"), "release", "--config", d.path("bulkheadd.yaml"))
	run := d.argv("run", "-d", "--name", "meanwhile", "bb:1", "/bin/sleep", "1000")
	if out, err := d.try(run...); err == nil || !strings.Contains(out, "bulkheadd is unreachable") {
		t.Errorf("failure policy closed: %v: %s", err, out)
	}
	d.docker("run", "--rm", "--network", "host", "bb:1", "/bin/true")
	d.docker("run", "--rm", "--network", "none", "--label", "app=bad", "bb:1", "/bin/true")
	d.startDaemon()
	d.docker("start", "meanwhile")
	d.wantWorkload("default/meanwhile", "default/meanwhile", map[string]string{"bulkhead.dev/container": "meanwhile"})
	d.wantQuiet()

	d.plugin("install", "--failure-policy", "open")
	d.stopDaemon()
	d.docker("restart", "-t", "0", "meanwhile")
	d.startDaemon()
	d.wantRules("meanwhile")
}

// adopted: what a policy denies ends soon after the start, and status says that it is not sooner.
func (d *docker) adopted(t *testing.T) {
	d.start("good", "--label", "app=good", "bb:1", "/bin/sh", "-c", flood, "good")
	d.start("bad", "--label", "app=bad", "bb:1", "/bin/sh", "-c", flood, "bad")
	w, err := d.workload("default/bad")
	if err != nil || w == nil || w.Service != "default/bad" || w.Labels["app"] != "bad" || w.StartSeen {
		t.Errorf("workload %+v, %v", w, err)
	}
	d.wantSilence("bad", "good")
	s, err := d.api.Status(t.Context())
	if err != nil || !strings.Contains(strings.Join(s.Warnings, "\n"), lateDocker) {
		t.Errorf("status does not say that first packets are not judged: %q, %v", s.Warnings, err)
	}
}

// olderThanTheDaemon: a container that ran before the first daemon is no reason for a warning, but a later one is.
func (d *docker) olderThanTheDaemon(t *testing.T) {
	d.stopDaemon()
	d.run("rm", "-f", d.path("state/docker-since"))
	d.docker("run", "-d", "--name", "older", "bb:1", "/bin/sleep", "1000")
	d.startDaemon()
	d.wantRules("older")

	d.start("newer", "bb:1", "/bin/sleep", "1000")
	d.eventually("a warning about the newer container alone", func() error {
		s, err := d.api.Status(t.Context())
		if err == nil && !strings.Contains(strings.Join(s.Warnings, "\n"), "packets of default/newer were") {
			err = fmt.Errorf("got %q", s.Warnings)
		}
		return err
	})
	d.docker("rm", "-f", "newer")
	d.wantGone("default/newer")
}

const lateDocker = "Docker started containers without waiting for their rules"

// wantSilence: from now on only one of two gets out.
func (n *node) wantSilence(bad, good string) {
	n.t.Helper()
	received, others := n.world.received(bad), n.world.received(good)
	n.eventually("connections of "+good, func() error {
		if n.world.received(good) < others+2 { // one a second
			return errors.New("not heard")
		}
		return nil
	})
	if now := n.world.received(bad); now != received {
		n.t.Errorf("%d connections of %s got out", now-received, bad)
	}
}

// payments may reach one host by its name, and nobody else.
const payments = `
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: payments, namespace: default}
spec:
  podSelector: {matchLabels: {app: payments}}
  policyTypes: [Egress]
  egress:
  - to: [{dnsName: api.payments.example}]
    ports: [{protocol: TCP, port: 9999}]
  - to: [{podSelector: {matchLabels: {app: web}}}]
    ports: [{protocol: TCP, port: 80}]
`

// names: Docker's resolver in a container goes on to work, for names of containers and of others; what it answers
// is learned, and opens what policy allows by name.
func (d *docker) names(t *testing.T) {
	d.resolver()
	if _, err := d.api.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "payments", Data: payments}}}); err != nil {
		t.Fatal(err)
	}
	d.docker("network", "create", "shop")
	d.start("web", "--network", "shop", "--label", "app=web", "bb:1", "/bin/httpd", "-f", "-p", "80", "-h", "/www")
	d.start("cli", "--network", "shop", "--dns", "192.0.2.2", "--label", "app=payments", "bb:1", "/bin/sleep", "1000")
	d.docker("exec", "cli", "/bin/nc", "-w", "2", "web", "80", "-e", "/bin/true")
	if out, err := d.try(d.argv("exec", "cli", "/bin/sh", "-c", "echo cli | nc -w 1 192.0.2.1 9999")...); err == nil {
		t.Errorf("a host that policy allows by name is open before it was asked for: %s", out)
	}
	d.docker("exec", "cli", "/bin/sh", "-c", "echo cli | nc -w 2 api.payments.example 9999")
	d.eventually("both connections to be learned", func() error {
		g, err := d.api.Graph(t.Context())
		if err != nil {
			return err
		}
		to := map[string]bool{}
		for _, e := range g.Edges {
			if e.Client == "default/payments" && e.Count > 0 {
				to[e.Server] = true
				to[strings.Join(e.Names, " ")] = true
			}
		}
		if !to["default/web"] || !to["api.payments.example"] {
			return fmt.Errorf("%+v", g.Edges)
		}
		return nil
	})
}

// hostResolver checks that names work if dockerd forwards queries from the host. Every version does so for a resolver on
// the host's loopback.
func (d *docker) hostResolver(t *testing.T) {
	d.resolver()
	d.serveDNS(d.namespacePath(), "127.0.0.54:53")
	if _, err := d.api.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "payments", Data: payments}}}); err != nil {
		t.Fatal(err)
	}
	for _, resolver := range []string{"192.0.2.2", "127.0.0.54"} {
		d.run("sh", "-c", "rm /etc/resolv.conf; echo nameserver $0 >/etc/resolv.conf", resolver)
		const calls = "! echo early | nc -w 1 192.0.2.1 9999 && echo payments | nc -w 30 api.payments.example 9999"
		d.docker("run", "--rm", "--network", "shop", "--label", "app=payments", "bb:1", "/bin/sh", "-c", calls)
	}

	if _, err := d.api.SetMode(t.Context(), api.ServiceMode{Service: "default/learner", Mode: "learn"}); err != nil {
		t.Fatal(err)
	}
	d.docker("run", "-d", "--name", "learner", "--network", "shop", "--label", "app=learner", "bb:1", "/bin/sh", "-c", "echo learner | nc -w 30 mail.example 9999; sleep 1000")
	d.eventually("the name in the generated policy", func() error {
		text, err := d.api.Generate(t.Context(), "", "default/learner", "native")
		if !strings.Contains(text, "dnsName: mail.example") {
			return fmt.Errorf("%s (%v)", text, err)
		}
		return nil
	})
}

// earlyCall checks that an allowed call to a server that is still starting raises no alert, and that a denied one does.
func (d *docker) earlyCall(t *testing.T) {
	d.docker("network", "create", "--subnet", "10.97.0.0/24", "early")
	d.docker("create", "--name", "web", "--network", "early", "--ip", "10.97.0.9", "--label", "app=web", "bb:1", "/bin/httpd", "-f", "-p", "80", "-h", "/www")
	const calls = "for port in 80 81; do nc -w 60 10.97.0.9 $port -e /bin/true & done; sleep 1000"
	d.docker("run", "-d", "--name", "early", "--network", "early", "--label", "app=payments", "bb:1", "/bin/sh", "-c", calls)
	d.docker("start", "web")
	var alerts string
	d.eventually("the alert about the denied call", func() error {
		if alerts = d.run("cat", d.path("alerts.jsonl")); !strings.Contains(alerts, "TCP/81") {
			return errors.New(alerts)
		}
		return nil
	})
	if strings.Contains(alerts, `"port":80,`) {
		t.Errorf("an alert about the allowed call: %s", alerts)
	}
	d.docker("rm", "-f", "early", "web")
}

// connect: networks that come and go while a container runs are its own, and no tampering.
func (d *docker) connect(t *testing.T) {
	d.docker("network", "connect", "shop", "good")
	d.wantNetworks("default/good", "10.98.", "10.99.0.")
	for range 2 { // one change soon after the other
		d.docker("network", "disconnect", "bridge", "good")
		d.wantNetworks("default/good", "10.98.")
		d.docker("network", "connect", "bridge", "good")
		d.wantNetworks("default/good", "10.98.", "10.99.0.")
	}
	d.docker("network", "disconnect", "bridge", "good")
	d.wantNetworks("default/good", "10.98.")
	d.wantQuiet()
	if list, err := d.api.Alerts(t.Context(), "spoof", 0); err != nil || len(list) > 0 {
		t.Errorf("alerts about the new interfaces: %v, %v", list, err)
	}
}

// restarts verifies that containers keep their rules while dockerd or bulkheadd restarts, that those started meanwhile
// are adopted, and that a restarted container is filtered again.
func (d *docker) restarts(t *testing.T) {
	d.process.stop(t, unix.SIGTERM)
	d.startDocker()
	d.wantRules("bad")
	d.stopDaemon()
	d.docker("rm", "-f", "web")
	d.docker("run", "-d", "--name", "meanwhile", "--label", "app=bad", "bb:1", "/bin/sh", "-c", flood, "meanwhile")
	d.docker("restart", "-t", "0", "bad")
	d.startDaemon()
	d.wantRules("meanwhile")
	d.wantRules("bad")
	d.wantGone("default/web")
	d.wantSilence("meanwhile", "good")
	d.wantSilence("bad", "good")
	d.docker("rm", "-f", "meanwhile")
	d.wantGone("default/meanwhile")
	d.wantQuiet()
}
