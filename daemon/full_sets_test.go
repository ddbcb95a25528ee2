//go:build !race

package daemon

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// TestFullSets verifies that a client that fills a workload's set of denied peers is reported once, by name.
func TestFullSets(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	web, scanner := n.pod("web-1"), n.pod("scanner-1")
	d.add(web, scanner)
	d.apply("enforce", api.File{Name: "web.yaml", Data: `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Ingress]
`})
	n.must(netns.Enter(scanner.path(), func() error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		for port := range 66000 {
			_ = unix.Sendto(fd, []byte{1}, 0, &unix.SockaddrInet4{Addr: web.v4.As4(), Port: 1 + port%65535})
		}
		return nil
	}))
	d.cni(web.request("DEL")) // its counters are read a last time
	d.wantAlert(alert.Bound, "who fills it", func(a alert.Alert) bool {
		return a.Server.Workload == "shop/web-1" && a.Client.Workload == "shop/scanner-1" && a.Client.Addr == scanner.v4 &&
			strings.Contains(a.Reason, "denied_in4 (at least ") && strings.Contains(a.Reason, "elements for "+scanner.v4.String()+" (shop/scanner-1)")
	})
}
