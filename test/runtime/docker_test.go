package runtime

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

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
	d.process = d.spawn("dockerd", append([]string{"dockerd", "--host", "unix://" + d.path("docker.sock"), "--pidfile", d.path("docker.pid"), "--data-root", d.path("docker"),
		"--bip", "10.99.0.1/24", "--default-address-pool", "base=10.98.0.0/16,size=24", "--cgroup-parent", "/" + d.cgroup(), "--live-restore",
		"--oom-score-adjust", "0"}, d.flags...)...) // to lower it needs CAP_SYS_RESOURCE
	d.eventually("dockerd to answer", func() error {
		_, err := d.try(d.argv("version")...)
		return err
	})
}

func (d *docker) argv(args ...string) []string {
	return append([]string{"docker", "--host", "unix://" + d.path("docker.sock")}, args...)
}

func (d *docker) docker(args ...string) string { d.t.Helper(); return d.run(d.argv(args...)...) }

// start runs a container, and waits until it has its rules.
func (d *docker) start(name string, args ...string) {
	d.t.Helper()
	for tries := 1; ; tries++ { // a busy machine is late now and then, not each time
		d.docker(append([]string{"run", "-d", "--name", name}, args...)...)
		began := time.Now()
		d.wantRules(name)
		took := time.Since(began)
		if took <= time.Second {
			return
		}
		if tries == 5 {
			d.t.Errorf("%s ran for %v without rules", name, took)
			return
		}
		d.docker("rm", "-f", name)
	}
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

const lateDocker = "Docker reports a container only after it starts"

// wantSilence: from now on only one of two gets out.
func (n *node) wantSilence(bad, good string) {
	n.t.Helper()
	heard, others := n.world.heard(bad), n.world.heard(good)
	n.eventually("connections of "+good, func() error {
		if n.world.heard(good) < others+2 { // one a second
			return errors.New("not heard")
		}
		return nil
	})
	if now := n.world.heard(bad); now != heard {
		n.t.Errorf("%d connections of %s got out", now-heard, bad)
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
}

// restarts: containers that outlive dockerd or bulkheadd keep their rules, what starts meanwhile is adopted after, and
// a container that is started again is judged again.
func (d *docker) restarts(t *testing.T) {
	d.process.stop(t, unix.SIGTERM)
	d.eventually("dockerd to end", func() error {
		if exists(d.path("docker.pid")) {
			return errors.New("its pidfile is there")
		}
		return nil
	})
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
