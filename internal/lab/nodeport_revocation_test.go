package lab

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/tcptest"
)

// A masqueraded connection is reset when its client loses its permission, and stays open when another client does.
func TestNodePortRevocation(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l := up(t, Options{Manifests: nodePortPods})
	revoked, kept := netip.MustParseAddr("203.0.113.9"), netip.MustParseAddr("203.0.113.10")
	check(l.AddOutside(t.Context(), revoked, kept))
	pod, err := l.Pod("open")
	check(err)
	n1 := l.Node("n1")
	check(nft(n1.Path(), fmt.Sprintf(`table ip nodeports {
		chain pre { type nat hook prerouting priority dstnat; tcp dport 30090 dnat to %s:90; }
		chain post { type nat hook postrouting priority srcnat; ct status dnat masquerade random; }
	}`, pod.Addrs[0])))
	var listener net.Listener
	check(l.Inside("shop/open", func() (err error) {
		listener, err = net.Listen("tcp4", ":90")
		return err
	}))
	defer listener.Close()
	connect := func(from netip.Addr) (client, server net.Conn) {
		check(l.Inside("outside", func() (err error) {
			client, err = tcptest.Dial(netip.AddrPortFrom(n1.Addrs[0], 30090).String(), net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0)))
			return err
		}))
		server, err := listener.Accept()
		check(err)
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
		check(client.SetDeadline(time.Now().Add(time.Minute)))
		return client, server
	}
	ended, _ := connect(revoked)
	open, server := connect(kept)

	daemon := api.NewClient(n1.Socket())
	defer daemon.Close()
	const policy = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: open, namespace: shop},
  spec: {podSelector: {matchLabels: {app: open}}, ingress: [{from: [{ipBlock: {cidr: 203.0.113.10/32}}]}]}}`
	_, err = daemon.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "open.yaml", Data: policy}}})
	check(err)
	if _, err := ended.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("the revoked connection: %v, want a reset", err)
	}
	_, err = server.Write([]byte{0})
	check(err)
	if _, err := open.Read(make([]byte, 1)); err != nil {
		t.Errorf("the allowed connection: %v", err)
	}
}
