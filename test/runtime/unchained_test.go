package runtime

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// After the installation, pods start while neither the plugin nor the daemon is there, and open a denied connection.
func TestUnchainedPodsAreAdopted(t *testing.T) {
	t.Parallel()
	needs(t, "containerd", "ctr", "runc", "containerd-shim-runc-v2")
	path, err := exec.LookPath("containerd")
	if err != nil {
		t.Fatal(err)
	}
	c := newContainerd(t, filepath.Dir(path))
	c.plugin("install")
	c.stopDaemon()
	c.chainWithout()
	c.wantChain(t, `"plain"`)
	c.talk(t, c.runPod(c.pod("eager-1", 0, badLabels)), c.runPod(c.pod("server-1", 0, goodLabels)))
	c.startDaemon()
	c.eventually("both pods to be adopted with an alert", func() error {
		alerts, err := c.try("cat", c.path("alerts.jsonl"))
		if !strings.Contains(alerts, "eager-1 ran without rules") || !strings.Contains(alerts, "server-1 ran without rules") {
			return fmt.Errorf("alerts: %s, %v", alerts, err)
		}
		return nil
	})
	if w, err := c.workload("shop/eager-1"); err != nil || w == nil || w.Mode != "enforce" || w.Applied.IsZero() {
		t.Errorf("%+v, %v", w, err)
	}
}
