package install

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

const ciliumList = `{"cniVersion":"1.0.0","name":"cilium","plugins":[{"type":"cilium-cni"}]}`

// contested returns a node whose watch has met a program that acts like Cilium with cni.exclusive, until the watch
// printed a text.
func contested(t *testing.T, status api.Status, text string) *node {
	n := newNode(t, ciliumFile, ciliumList)
	n.status.Store(&status)
	n.daemon()
	cmd, out := n.command("install", "--watch"), &output{}
	cmd.Stdout, cmd.Stderr = out, out
	n.background(cmd)
	t.Cleanup(func() { t.Log(out) })
	wait.Until(t, text, func() (any, bool) {
		if n.isChained(ciliumFile) {
			n.must(os.WriteFile(n.root+"/new", []byte(ciliumList), 0o644))
			n.must(os.Rename(n.root+"/new", n.root+ciliumFile))
		}
		_ = os.Rename(n.root+copyOf(ciliumFile), n.root+copyOf(ciliumFile)+setAside) // if it exists
		return out.String(), strings.Contains(out.String(), text)
	})
	return n
}

func TestWatchYieldsToNRI(t *testing.T) {
	n := contested(t, api.Status{NRI: true}, "new pods get their rules through NRI")
	wait.Until(t, "the record", func() (any, bool) {
		got := n.record().Contested
		return got, got == ciliumFile
	})

	// Other networks are still chained. The pass that does so has left the contested list alone.
	const ofNerdctl = lists + "nerdctl-bridge.conflist"
	n.write(ciliumFile, ciliumList)
	n.write(ofNerdctl, flannel)
	wait.Until(t, "another network", n.chained(ofNerdctl))
	if n.isChained(ciliumFile) || n.isChained(copyOf(ciliumFile)) {
		t.Errorf("the contested list was chained again: %v", n.files())
	}
	if gaps := (host{n.root}).gaps("/var/lib/bulkhead"); len(gaps) > 0 {
		t.Errorf("got gaps %v, want none", gaps)
	}
	n.want(exitOK, "NRI: new pods start open while the daemon is down", "status")

	n.want(exitOK, "", "uninstall")
	if diff := cmp.Diff(map[string]string{ciliumFile: ciliumList, ofNerdctl: flannel}, n.files()); diff != "" {
		t.Errorf("after uninstall (-want +got):\n%s", diff)
	}
}

func TestWatchPausesWithoutNRI(t *testing.T) {
	n := contested(t, api.Status{}, "NRI cannot take its place; pausing")
	if r := n.record(); r.Contested != "" || r.Error == "" {
		t.Errorf("got the record %+v, want an error and no contested list", r)
	}
}
