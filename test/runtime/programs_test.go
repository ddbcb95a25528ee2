package runtime

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	cri "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Each container calls the test's world with busybox, or with a copy of it. Policy denies that, so the socket waits.
const callWorld = "nc -w 100 192.0.2.1 9999"

// programs has the script of each container, and the expected field notInImage.
var programs = []struct{ name, script, want string }{
	{"own", "exec " + callWorld, ""},
	{"chown", "chown 1:1 /bin/busybox; chmod 775 /bin/busybox; exec /bin/busybox " + callWorld, ""},
	{"upgraded", "exec 3</bin/busybox; cp /bin/busybox /tmp/; mv /tmp/busybox /bin/; exec -a busybox /proc/self/fd/3 " + callWorld, ""},
	{"copied", "cp /bin/busybox /tmp/; exec /tmp/busybox " + callWorld, "written"},
	{"unpacked", "cp -p /bin/busybox /tmp/; exec /tmp/busybox " + callWorld, "written"}, // with the time of the image
	{"replaced", "cp /bin/busybox /tmp/; mv /tmp/busybox /bin/; exec /bin/busybox " + callWorld, "written"},
	{"deleted", "cp /bin/busybox /tmp/; exec 3</tmp/busybox; rm /tmp/busybox; exec -a busybox /proc/self/fd/3 " + callWorld, "deleted"},
}

func TestProgramsUnderDocker(t *testing.T) {
	t.Parallel()
	d := newDocker(t)
	start := func(name, app, script string, flags ...string) {
		d.docker(slices.Concat([]string{"run", "-d", "--name", name, "--label", "app=" + app, "--label", "app.kubernetes.io/name=" + name},
			flags, []string{"bb:1", "/bin/sh", "-c", "until [ -e /dev/shm/go ]; do sleep 0.1; done; " + script})...)
	}
	release := func(name string) {
		d.wantRules(name)
		d.docker("exec", name, "touch", "/dev/shm/go")
	}
	for _, p := range programs {
		start(p.name, "bad", p.script)
	}
	start("volume", "bad", "cp -p /bin/busybox /www/; exec /www/busybox "+callWorld, "--tmpfs", "/www:exec")
	start("twice", "bad", "cp /bin/busybox /rw/; exec /ro/busybox "+callWorld, "-v", "tools:/rw", "-v", "tools:/ro:ro")
	start("restarted", "bad", "exec /tmp/busybox "+callWorld)
	d.docker("exec", "restarted", "cp", "/bin/busybox", "/tmp/")
	d.docker("restart", "-t", "0", "restarted")

	for _, p := range programs {
		release(p.name)
	}
	release("volume")
	release("twice")
	release("restarted")
	for _, p := range programs {
		d.wantProgram("default/"+p.name, p.want)
	}
	d.wantProgram("default/volume", "written")
	d.wantProgram("default/twice", "written")
	d.wantProgram("default/restarted", "written")

	// During learning, the call passes and is held. One decision accepts the service's later programs.
	if out, ok := d.bulkhead("mode", "default/runner", "learn"); !ok {
		t.Fatalf("mode: %s", out)
	}
	d.serveWorld(9997)
	start("runner", "runner", "cp /bin/busybox /tmp/; sleep 100 | /tmp/busybox nc 192.0.2.1 9997")
	release("runner")
	held := d.wantProgram("default/runner", "written")
	if out, _ := d.bulkhead("review"); !strings.Contains(out, "written after its container started") {
		t.Errorf("review lacks the call:\n%s", out)
	}
	if out, ok := d.bulkhead("allow", held.ID, "change:programs"); !ok || !strings.Contains(out, "may now run programs") {
		t.Fatalf("allow: %s", out)
	}
	d.wantNextProgram(9998, "")

	// Both "deny" and the undo of the change revoke that.
	d.mustBulkhead("deny", "default/runner", "change:programs")
	d.wantNextProgram(9996, "written")
	d.eventually("the alert of that call", func() error {
		if out, _ := d.bulkhead("alerts", "-o", "json"); !strings.Contains(out, "9996") {
			return fmt.Errorf("alerts: %s", out)
		}
		return nil
	})
	d.mustBulkhead("allow", held.ID, "--yes")
	d.wantNextProgram(9995, "")
	d.mustBulkhead("undo", "--yes")
	d.wantNextProgram(9994, "written")
}

// The image's own program makes each call first, so the kernel does not log that of the dropped one.
func TestProgramsOnAllowedCalls(t *testing.T) {
	t.Parallel()
	d := newDocker(t)
	d.serveWorld(9997)
	const session = "nc 192.0.2.1 9997"
	const dropped = "cp /bin/busybox /tmp/; sleep 1000 | /tmp/busybox " + session
	start := func(name, script string, flags ...string) {
		d.docker(slices.Concat([]string{"run", "-d", "--name", name, "--label", "app=" + name}, flags, []string{"bb:1", "/bin/sh", "-c", script})...)
	}
	awaitSessions := func(name string, n int) {
		d.eventually("the sessions of "+name, func() error {
			if out := d.docker("exec", name, "busybox", "netstat", "-tn"); strings.Count(out, "ESTABLISHED") != n {
				return fmt.Errorf("sockets: %s", out)
			}
			return nil
		})
	}
	for _, name := range []string{"older", "web", "learner", "shared"} {
		d.mustBulkhead("mode", "default/"+name, "learn")
	}
	d.stopDaemon()
	start("older", dropped)
	awaitSessions("older", 1)
	d.startDaemon()
	d.wantProgram("default/older", "written")

	// The host upgrades a program that it shares as a file, in a read-only folder and in a writable one.
	tools := d.path("tools")
	upgrade := func() {
		for _, folder := range []string{tools, tools + "-ro"} {
			d.run("sh", "-c", `mkdir -p "$0" && cp "$(command -v busybox)" "$0/new" && mv "$0/new" "$0/busybox"`, folder)
		}
	}
	upgrade()
	start("shared", "sleep 1000", "-v", tools+"/busybox:/file/busybox", "-v", tools+"-ro:/ro:ro", "-v", tools+":/rw")
	d.wantRules("shared")
	callFrom := func(folders ...string) {
		for _, folder := range folders {
			d.docker("exec", "-d", "shared", "sh", "-c", "sleep 1000 | "+folder+"/busybox "+session)
		}
	}
	callFrom("/file", "/ro", "/rw")
	awaitSessions("shared", 3)
	upgrade()
	callFrom("/file", "/ro")
	awaitSessions("shared", 5)

	for _, name := range []string{"web", "learner"} {
		start(name, "sleep 1000")
		d.wantRules(name)
		d.docker("exec", "-d", name, "sh", "-c", "sleep 1000 | "+session)
		awaitSessions(name, 1)
	}
	d.mustBulkhead("policy", "apply", "-f", d.write("web.yaml", webMayCallWorld))
	d.mustBulkhead("mode", "default/web", "enforce", "--yes")
	for _, name := range []string{"web", "learner"} {
		d.docker("exec", "-d", name, "sh", "-c", dropped)
	}
	a := d.wantProgram("default/web", "written")
	if got := d.wantProgram("default/learner", "written").Reason; strings.Contains(got, "held") {
		t.Errorf("got %q, want no hold of a call that the image's program needs", got)
	}
	awaitSessions("web", 2)
	if out, _ := d.bulkhead("alerts", "show", a.ID); strings.Contains(out, "bulkhead deny") || !strings.Contains(out, "bulkhead quarantine") {
		t.Errorf("got the following, want a quarantine as advice, and no denial of a call that the service needs:\n%s", out)
	}

	out, _ := d.bulkhead("graph", "-o", "json")
	var graph api.Graph
	_ = json.Unmarshal([]byte(out), &graph) // the error below shows the output
	verdicts := map[string]string{}
	for _, e := range graph.Edges {
		verdicts[strings.TrimPrefix(e.Client, "default/")] = e.Verdict
	}
	want := map[string]string{"older": api.VerdictHeld, "learner": api.VerdictOpen, "web": api.VerdictAllow, "shared": api.VerdictOpen}
	if !maps.Equal(verdicts, want) {
		t.Errorf("got %v, want %v; the graph: %s", verdicts, want, out)
	}
	if out, _ := d.bulkhead("alerts", "-o", "json"); strings.Contains(out, "default/shared") {
		t.Errorf("an upgrade on the host raised an alert: %s", out)
	}
}

const webMayCallWorld = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web, namespace: default}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Egress]
  egress:
  - to: [{ipBlock: {cidr: 192.0.2.0/24}}]
`

// The image's own program had its session before Bulkhead was installed, so the service needs that call.
func TestAdoptedCallIsNotHeld(t *testing.T) {
	t.Parallel()
	d := newDocker(t)
	d.serveWorld(9997)
	d.mustBulkhead("mode", "default/web", "learn")
	d.stopDaemon()
	d.docker("run", "-d", "--name", "web", "--label", "app=web", "bb:1", "/bin/sh", "-c", "sleep 1000 | nc 192.0.2.1 9997")
	d.eventually("the session", func() error {
		if sockets := d.docker("exec", "web", "cat", "/proc/net/tcp"); !strings.Contains(sockets, "010200C0:270D 01") {
			return fmt.Errorf("sockets: %s", sockets)
		}
		return nil
	})
	d.startDaemon()
	d.eventually("its adoption", func() error {
		if out, _ := d.bulkhead("graph"); !strings.Contains(out, "TCP/9997") {
			return fmt.Errorf("graph: %s", out)
		}
		return nil
	})

	// Only a process that starts a second after the call is known not to have made it.
	d.docker("exec", "-d", "web", "sh", "-c", "sleep 1.5; cp /bin/busybox /tmp/; sleep 1000 | /tmp/busybox nc 192.0.2.1 9997")
	if a := d.wantProgram("default/web", "written"); strings.Contains(a.Reason, "held") {
		t.Errorf("got %q, want no hold of a call that the image's program made first", a.Reason)
	}
}

func (d *docker) mustBulkhead(args ...string) {
	d.t.Helper()
	if out, ok := d.bulkhead(args...); !ok {
		d.t.Fatalf("bulkhead %v: %s", args, out)
	}
}

// wantNextProgram lets the dropped program of the container "runner" call a new port, and checks the field notInImage.
func (d *docker) wantNextProgram(port int, want string) {
	d.t.Helper()
	d.serveWorld(port)
	d.docker("exec", "-d", "runner", "sh", "-c", fmt.Sprint("sleep 100 | /tmp/busybox nc 192.0.2.1 ", port))
	d.eventually("the next call", func() error {
		out, _ := d.bulkhead("graph", "-o", "json")
		var graph api.Graph
		_ = json.Unmarshal([]byte(out), &graph) // the error below shows the output
		i := slices.IndexFunc(graph.Edges, func(e api.Edge) bool { return int(e.Port) == port && e.Process != nil })
		if i < 0 {
			return fmt.Errorf("graph: %s", out)
		}
		if p := graph.Edges[i].Process; p.Command == "" || p.NotInImage != want {
			d.t.Errorf("port %d: got the process %+v, want notInImage %q", port, p, want)
		}
		return nil
	})
}

func TestProgramsUnderContainerd(t *testing.T) {
	t.Parallel()
	needs(t, "containerd", "ctr", "runc", "containerd-shim-runc-v2")
	path, err := exec.LookPath("containerd")
	if err != nil {
		t.Fatal(err)
	}
	c := newContainerd(t, filepath.Dir(path))
	c.load(c.writeImage("idle.tar", "localhost/pause:1", c.rootfs(), "/bin/sleep", "3600")) // the sandbox makes no call
	for _, p := range programs {
		pod := c.pod(p.name, 0, kubelet(p.name, map[string]string{"app": "bad", "app.kubernetes.io/name": p.name}))
		created, err := c.pods.CreateContainer(t.Context(), &cri.CreateContainerRequest{
			PodSandboxId: c.runPod(pod), SandboxConfig: pod,
			Config: &cri.ContainerConfig{
				Metadata: &cri.ContainerMetadata{Name: "app"}, Image: &cri.ImageSpec{Image: "localhost/pause:1"},
				Command: []string{"/bin/sh", "-c", p.script}, Linux: &cri.LinuxContainerConfig{},
			},
		})
		if err == nil {
			_, err = c.pods.StartContainer(t.Context(), &cri.StartContainerRequest{ContainerId: created.GetContainerId()})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range programs {
		c.wantProgram("shop/"+p.name, p.want)
	}
}

// serveWorld lets connections to another port of the world succeed, without reading them.
func (n *node) serveWorld(port int) {
	n.t.Helper()
	var l net.Listener
	if err := netns.Enter(n.worldPath(), func() (err error) {
		l, err = net.Listen("tcp4", fmt.Sprint("192.0.2.1:", port))
		return err
	}); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = l.Close() })
}

// wantProgram waits for the alert about the call of a workload, and checks what it concludes from the program.
func (n *node) wantProgram(workload, want string) (found alert.Alert) {
	n.t.Helper()
	n.eventually("the alert of "+workload, func() error {
		log, _ := os.ReadFile(n.path("alerts.jsonl")) // it does not exist before the first alert
		for line := range strings.Lines(string(log)) {
			var a alert.Alert
			if json.Unmarshal([]byte(line), &a) == nil && a.Client.Workload == workload && a.Client.Process != nil {
				found = a
				return nil
			}
		}
		return fmt.Errorf("alerts: %.3000s", log)
	})
	isHigh, saysWhy := found.Severity == alert.High, strings.Contains(found.Reason, "the calling program")
	if p := found.Client.Process; p.Command == "" || p.NotInImage != want || isHigh != (want != "") || saysWhy != isHigh {
		n.t.Errorf("%s: got the process %+v and the %s alert %q, want notInImage %q", workload, p, found.Severity, found.Reason, want)
	}
	return found
}
