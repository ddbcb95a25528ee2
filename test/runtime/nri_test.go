//go:build e2e

package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	cri "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestNRIWithContainerd uses the containerd 2 that `make engines` builds.
func TestNRIWithContainerd(t *testing.T) {
	needs(t, "ctr", "runc")
	c := newContainerd(t, filepath.Join(os.Getenv("KUBE_BIN"), "containerd2"))
	c.load(c.idleImage())
	c.besideExclusivePlugin(t)

	// With the validator, a container waits for the daemon, and its pod gets rules first.
	c.edit("config.toml", "  socket_path =", "  default_validator = {enable = true, required_plugins = ['bulkhead']}\n  socket_path =")
	c.restartRuntime()
	c.stopDaemon()
	held, err := c.startFlood("bad-31", badLabels)
	if err == nil || !strings.Contains(err.Error(), "required plugin") {
		t.Fatalf("a pod without the required daemon: got %v, want a refusal", err)
	}
	c.startDaemon()
	c.awaitNRI()
	if err := c.startContainer(held, c.pod("bad-31", 0, badLabels), 1); err != nil {
		t.Fatalf("%v\n%s", err, c.logs())
	}
	c.wantOnlyGood("good-3")
	c.wantWorkload("shop/bad-31", "shop/bad", badLabels)
}

func TestNRIWithCRIO(t *testing.T) {
	c := newCRIO(t)
	c.loadIntoCRIO(c.idleImage())
	c.edit("crio.conf", "drop_infra_ctr = false", "drop_infra_ctr = true") // the default
	c.edit("crio.conf", "enable_nri = false", fmt.Sprintf("nri_listen = %q", c.path("nri.sock")))
	c.run("install", "-D", c.path("crio.conf"), "/etc/crio/crio.conf") // tells the daemon where the networks are
	c.connect()
	c.besideExclusivePlugin(t)
}

// idleImage has a sandbox process that sends nothing, like the real one. It starts before NRI is asked.
func (c *podRuntime) idleImage() string {
	return c.writeImage("idle.tar", "localhost/pause:1", c.rootfs(), "/bin/sleep", "3600")
}

func (n *node) edit(name, old, text string) {
	n.t.Helper()
	before, err := os.ReadFile(n.path(name))
	if err != nil || !strings.Contains(string(before), old) {
		n.t.Fatalf("%s: %v; want %q in it", name, err, old)
	}
	n.write(name, strings.Replace(string(before), old, text, 1))
}

// besideExclusivePlugin is the life of pods on a node whose main plugin tolerates no other.
func (c *podRuntime) besideExclusivePlugin(t *testing.T) {
	c.stopDaemon()
	c.edit("bulkheadd.yaml", "node: node", "node: node\nnri: "+c.path("nri.sock"))
	c.startDaemon()
	c.awaitStatus("the connection", func(s api.Status) bool { return s.NRI })
	c.mustFlood("bad-chained", badLabels) // under CRI-O, only NRI has its labels
	c.rewriteEverySecond(c.chainWithout())
	retry := time.Now().Add(5 * time.Minute) // the installer tries the list again no earlier
	installer := c.spawn("installer", c.pluginArgs("install", "--watch")...)
	c.eventually("the installer to yield", func() error {
		if log, _ := os.ReadFile(installer.log); !strings.Contains(string(log), "get their rules through NRI") {
			return errors.New("not yet")
		}
		return nil
	})
	c.awaitNRI()
	yielded, _ := os.ReadFile(installer.log)
	wantPeace := func() {
		t.Helper()
		if log, _ := os.ReadFile(installer.log); time.Now().Before(retry) && strings.Contains(string(log[len(yielded):]), "is now last") {
			t.Errorf("the installer kept fighting:\n%s", log)
		}
	}

	var starting sync.WaitGroup
	for i := range 30 {
		starting.Go(func() {
			if _, err := c.startFlood(fmt.Sprintf("bad-%d", i), badLabels); err != nil {
				t.Errorf("one of 30 pods: %v", err)
			}
		})
	}
	starting.Wait()
	c.wantOnlyGood("good-1")
	wantPeace()

	c.stallDaemon()

	// A pod that starts while the daemon is down is open, and is adopted afterwards.
	c.stopDaemon()
	c.mustFlood("open-1", badLabels)
	c.awaitCalls("open-1")
	c.startDaemon()
	c.awaitNRI()
	c.awaitOpenAlert("open-1")

	c.restartRuntime()
	c.mustFlood("bad-30", badLabels)
	c.wantOnlyGood("good-2")
	c.stopPod(c.wantWorkload("shop/bad-30", "shop/bad", badLabels).ID)
	c.wantGone("shop/bad-30")
	wantPeace()
}

// stallDaemon starts pods while the daemon gets no CPU time. The runtime gives up on the first, drops the daemon, and
// starts all of them open. Each must raise an alert, including the one whose request the daemon still reads.
func (c *podRuntime) stallDaemon() {
	c.t.Helper()
	names := []string{"stalled-1", "stalled-2", "stalled-3"}
	group := -c.daemon.cmd.Process.Pid
	if err := unix.Kill(group, unix.SIGSTOP); err != nil {
		c.t.Fatal(err)
	}
	for _, name := range names {
		c.mustFlood(name, badLabels)
	}
	for _, name := range names {
		c.awaitCalls(name)
	}
	if err := unix.Kill(group, unix.SIGCONT); err != nil {
		c.t.Fatal(err)
	}
	for _, name := range names {
		c.awaitOpenAlert(name)
	}
	c.awaitNRI()
}

func (c *podRuntime) awaitOpenAlert(name string) {
	c.t.Helper()
	c.eventually("the alert for the open start of "+name, func() error {
		if alerts, _ := os.ReadFile(c.path("alerts.jsonl")); !strings.Contains(string(alerts), name+" ran without rules") {
			return fmt.Errorf("alerts: %.2000s", alerts)
		}
		return nil
	})
}

func (c *podRuntime) restartRuntime() {
	c.t.Helper()
	c.process.stop(c.t, unix.SIGTERM)
	c.awaitStatus("the connection to end", func(s api.Status) bool { return !s.NRI })
	c.connect()
	c.awaitNRI()
}

// rewriteEverySecond restores a list and removes the copies beside it, until the test ends. The temporary file is in
// the same folder, because containerd does not reload after a file was moved in from elsewhere.
func (c *podRuntime) rewriteEverySecond(list string) {
	c.run("cp", list, c.path("original"))
	c.spawn("exclusive", "sh", "-c", `while sleep 1; do cp "$0" "$1~"; mv "$1~" "$1"; rm -f "${1%/*}"/*.bulkhead.conflist; done`,
		c.path("original"), list)
}

func (c *podRuntime) awaitStatus(what string, fits func(api.Status) bool) {
	c.t.Helper()
	c.eventually(what, func() error {
		s, err := c.api.Status(c.t.Context())
		if err == nil && !fits(s) {
			err = fmt.Errorf("the status is %+v", s)
		}
		return err
	})
}

func (c *podRuntime) awaitNRI() {
	c.t.Helper()
	c.awaitStatus("the attachment through NRI", func(s api.Status) bool { return s.NRI && s.Attachment == api.AttachmentNRI })
}

// startFlood starts a pod whose container calls the world at once. Like a kubelet, it repeats a start that the daemon
// refused for being late. It returns the sandbox, also if the container was refused.
func (c *podRuntime) startFlood(name string, labels map[string]string) (string, error) {
	for attempt := uint32(0); ; attempt++ {
		pod := c.pod(name, attempt, labels)
		id, err := c.tryRun(pod)
		if err == nil {
			return id, c.startContainer(id, pod, 0)
		}
		if attempt == 5 || !strings.Contains(err.Error(), "not active in time") {
			return "", err
		}
		c.t.Logf("%s: %v", name, err)
		time.Sleep(time.Second)
	}
}

func (c *podRuntime) mustFlood(name string, labels map[string]string) {
	c.t.Helper()
	if _, err := c.startFlood(name, labels); err != nil {
		c.t.Fatalf("%s: %v\n%s", name, err, c.logs())
	}
}

// startContainer starts a container that calls the world with the name of its pod, less the number if that is bad.
func (c *podRuntime) startContainer(sandbox string, pod *cri.PodSandboxConfig, attempt uint32) error {
	name := pod.GetMetadata().GetName()
	if strings.HasPrefix(name, "bad-") {
		name = "bad"
	}
	created, err := c.pods.CreateContainer(c.t.Context(), &cri.CreateContainerRequest{
		PodSandboxId:  sandbox,
		SandboxConfig: pod,
		Config: &cri.ContainerConfig{
			Metadata: &cri.ContainerMetadata{Name: "flood", Attempt: attempt},
			Image:    &cri.ImageSpec{Image: "localhost/pause:1", UserSpecifiedImage: "localhost/pause:1"},
			Command:  []string{"/bin/sh", "-c", flood, name},
			Linux:    &cri.LinuxContainerConfig{},
		},
	})
	if err == nil {
		_, err = c.pods.StartContainer(c.t.Context(), &cri.StartContainerRequest{ContainerId: created.GetContainerId()})
	}
	return err
}

func (c *podRuntime) awaitCalls(name string) {
	c.t.Helper()
	c.eventually("the calls of "+name, func() error {
		if c.world.received(name) < 10 { // more than its first burst
			return errors.New("not received yet")
		}
		return nil
	})
}

// wantOnlyGood starts an allowed pod, and verifies that its calls arrive while none of the earlier bad pods has.
func (c *podRuntime) wantOnlyGood(name string) {
	c.t.Helper()
	c.mustFlood(name, goodLabels)
	c.awaitCalls(name)
	c.wantWorkload("shop/"+name, "shop/good", goodLabels)
	if received, denied := c.world.received("bad"), c.denied(); received > 0 || denied == 0 {
		c.t.Errorf("%d calls of bad pods arrived and %d were denied; want none, and some\n%s", received, denied, c.logs())
	}
}
