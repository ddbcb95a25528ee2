package runtime

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

var (
	badLabels  = map[string]string{"app": "bad", "tier": "back"}
	goodLabels = map[string]string{"app": "good"}
)

// kubelet adds its own labels to a pod's, which say no more than CNI_ARGS.
func kubelet(name string, labels map[string]string) map[string]string {
	out := map[string]string{"io.kubernetes.pod.name": name, "io.kubernetes.pod.namespace": "shop", "io.kubernetes.pod.uid": "uid-of-" + name}
	maps.Copy(out, labels)
	return out
}

// firstPacket: labels are known, and active rules, before a pod's first instruction.
func (c *podRuntime) firstPacket(t *testing.T) {
	id := c.runPod(c.pod("bad-1", 0, kubelet("bad-1", badLabels)))
	bad := c.wantWorkload("shop/bad-1", "shop/bad", badLabels)
	if bad.ID != id {
		t.Errorf("workload of id %s, sandbox %s", bad.ID, id)
	}
	c.runPod(c.pod("good-1", 0, goodLabels))
	good := c.wantWorkload("shop/good-1", "shop/good", goodLabels)
	c.eventually("the good one's connections", func() error {
		if c.world.received(good.Addrs...) < 3 {
			return errors.New("not received yet")
		}
		return nil
	})
	c.eventually("the bad one to be denied", func() error {
		if c.denied() == 0 {
			return errors.New("nothing denied")
		}
		return nil
	})
	if received := c.world.received(bad.Addrs...); received > 0 {
		t.Errorf("%d connections of the bad one got out", received)
	}
}

// restart: a pod that is started again is a new sandbox of the same name. DEL comes at stop and once
// more at remove.
func (c *podRuntime) restart(t *testing.T) {
	before := c.wantWorkload("shop/bad-1", "shop/bad", badLabels)
	c.stopPod(before.ID)
	c.wantGone("shop/bad-1")
	id := c.runPod(c.pod("bad-1", 1, badLabels))
	after := c.wantWorkload("shop/bad-1", "shop/bad", badLabels)
	if after.ID != id || id == before.ID {
		t.Errorf("workload of id %s, sandbox %s, before %s", after.ID, id, before.ID)
	}
	c.removePod(before.ID) // the former one's last DEL is late, and not the present one's
	c.wantWorkload("shop/bad-1", "shop/bad", badLabels)
	if received := c.world.received(after.Addrs...); received > 0 {
		t.Errorf("%d connections of the bad one got out after its restart", received)
	}
}

// runtimeRestart: pods and rules stay, and the next pod is known as well.
func (c *podRuntime) runtimeRestart(t *testing.T) {
	c.process.stop(t, unix.SIGTERM)
	c.wantWorkload("shop/bad-1", "shop/bad", badLabels)
	c.connect()
	id := c.runPod(c.pod("later-1", 0, goodLabels))
	c.wantWorkload("shop/later-1", "shop/good", goodLabels)
	c.stopPod(id)
	c.removePod(id)
	c.wantGone("shop/later-1")
}

// daemonDown: nothing starts without rules, the pod's event says why, nothing that stops is held
// up, and no address leaks.
func (c *podRuntime) daemonDown(t *testing.T) {
	before := c.leases("bh")
	bad := c.wantWorkload("shop/bad-1", "shop/bad", badLabels)
	good := c.wantWorkload("shop/good-1", "shop/good", goodLabels)
	c.stopDaemon()
	_, err := c.tryRun(c.pod("early-1", 0, goodLabels))
	const sentence = "bulkheadd is unreachable: the container would start without its rules; try again later"
	if err == nil || !strings.Contains(err.Error(), sentence) {
		t.Errorf("run without the daemon: %v; want %q in it", err, sentence)
	}
	if now := c.leases("bh"); now != before {
		t.Errorf("%d addresses held after the failed start, %d before", now, before)
	}
	c.stopPod(bad.ID)
	c.removePod(bad.ID)
	if now := c.leases("bh"); now != before-1 {
		t.Errorf("%d addresses held after a stop, %d before", now, before)
	}
	c.startDaemon()
	c.wantWorkload("shop/good-1", "shop/good", goodLabels)
	c.wantGone("shop/bad-1")
	id := c.runPod(c.pod("early-1", 1, goodLabels))
	c.wantWorkload("shop/early-1", "shop/good", goodLabels)
	for _, id := range []string{id, good.ID} {
		c.stopPod(id)
		c.removePod(id)
	}
	c.wantGone("shop/good-1")
	if now := c.leases("bh"); now != 0 {
		t.Errorf("%d addresses still held at the end", now)
	}
}
