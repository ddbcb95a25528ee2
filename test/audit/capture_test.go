package audit

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCaptureOfAnotherNode lists and saves a capture that takes several responses to transfer.
func TestCaptureOfAnotherNode(t *testing.T) {
	t.Parallel()
	response := map[string]any{"kinds": []string{"denied"}, "do": "capture", "severity": "low", "for": "1h"}
	n := newNodes(t, 2, map[string]any{"responses": []any{response}})
	n.call("c2", "b2", false)
	id := n.prints(`(\w{6}) .* shop/c was blocked from calling shop/b`, "alerts")[1]
	name := n.prints(`capture +(\S+) on n2`, "alerts", "show", id)[1]
	n.call("c2", "a2", true)
	n.prints(`10\.244\.2\.12:\d+ +10\.244\.2\.10:8080 +\d+ +TCP SYN`, "alerts", "show", id)

	original := filepath.Join(n.Node("n2").Dir, "state", "captures", name)
	var sender *net.UDPConn
	must(t, n.Inside("shop/c2", func() (err error) {
		sender, err = net.ListenUDP("udp4", nil)
		return err
	}))
	defer sender.Close()
	until(t, func() error {
		for range 1000 {
			_, err := sender.WriteToUDPAddrPort(make([]byte, 1400), n.Addr("shop/a2", true))
			must(t, err)
		}
		if info, err := os.Stat(original); err != nil || info.Size() < 1200<<10 {
			return fmt.Errorf("the capture does not grow: %v", err)
		}
		return nil
	})

	dir := t.TempDir()
	n.prints(`(?s)more packets follow.*saved `, "alerts", "show", id, "--save", dir)
	saved, err := os.ReadFile(filepath.Join(dir, "n2-"+name))
	must(t, err)
	whole, err := os.ReadFile(original)
	if err != nil || len(saved) < 1200<<10 || !bytes.HasPrefix(whole, saved) {
		t.Errorf("the %d saved bytes differ from the node's %d: %v", len(saved), len(whole), err)
	}

	must(t, n.KillDaemon("n2"))
	if out, err := n.run("alerts", "show", id, "--save", dir); err == nil || !strings.Contains(out, "captures on n2 were not saved") {
		t.Errorf("without the node: %v\n%s", err, out)
	}
}
