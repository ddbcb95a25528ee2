package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// TestShortLivedListeners verifies that connections to listeners that close immediately count as answered, while
// connections to closed ports are still a scan.
func TestShortLivedListeners(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	job, files, bad := n.pod("job-1"), n.pod("files-1"), n.pod("bad-1")
	d.add(job, files, bad)
	const transfers = 12
	for i := range uint16(transfers) {
		var l net.Listener
		n.must(netns.Enter(files.path(), func() (err error) {
			l, err = net.Listen("tcp", fmt.Sprint(":", 21000+i))
			return err
		}))
		var client net.Conn
		n.must(netns.Enter(job.path(), func() (err error) {
			client, err = net.Dial("tcp", netip.AddrPortFrom([]netip.Addr{files.v4, files.v6}[i%2], 21000+i).String())
			return err
		}))
		server, err := l.Accept()
		n.must(err)
		n.must(errors.Join(l.Close(), client.Close(), server.Close())) // the client closes first: no socket stays at the server
	}
	for i := range uint16(transfers) {
		eventually(t, "the server has reported the transfer", func() error {
			flows, err := d.client.Flows(ctx, api.FlowQuery{Service: "shop/files"})
			if err == nil && !slices.ContainsFunc(flows, func(f api.Flow) bool { return f.Port == 21000+i && f.Direction == "ingress" }) {
				err = errors.New("no flow")
			}
			return err
		})
		n.must(d.sees(fmt.Sprint("shop/job shop/files TCP/", 21000+i)))
	}
	for port := range 30 {
		if bad.reaches(files.v4, 100+port) == nil {
			t.Fatal("a closed port answers")
		}
	}
	d.wantAlert(alert.PortScan, "for the scanner", func(a alert.Alert) bool { return a.Client.Service == "shop/bad" })
	if all := d.alertsOf(alert.PortScan); len(all) != 1 {
		t.Errorf("alerts: %+v", all)
	}
}
