package sockdiag

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// TestConnection opens a connection, and checks its listing, its owner, its byte count and its destruction.
func TestConnection(t *testing.T) {
	roottest.Need(t)
	ns, err := netns.Open(netns.OwnPath)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	d, err := Open(ns, "here")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if _, err := client.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	if _, err := server.Read(make([]byte, 5)); err != nil {
		t.Fatal(err)
	}
	own, peer := netip.MustParseAddrPort(client.LocalAddr().String()), netip.MustParseAddrPort(l.Addr().String())
	ours := func(s Socket) bool { return s.Local == own && s.Remote == peer }

	list, err := d.TCP()
	if err != nil {
		t.Fatal(err)
	}
	at := slices.IndexFunc(list.Open, ours)
	if at < 0 || !list.Listening[peer.Port()] {
		t.Fatalf("%v to %v is not among %+v", own, peer, list)
	}

	var stat unix.Stat_t
	raw, err := client.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := raw.Control(func(fd uintptr) { err = unix.Fstat(int(fd), &stat) }); err != nil {
		t.Fatal(err)
	}
	inode, uid, err := d.Owner(unix.IPPROTO_TCP, own, peer)
	if err != nil || uint64(inode) != stat.Ino || int(uid) != os.Getuid() {
		t.Errorf("belongs to %d by %d, %v; want %d", inode, uid, err, stat.Ino)
	}

	sent := ""
	if err := d.Transfers(func(x Transfer) {
		s, bytes := x.Socket, x.Sent

		if ours(s) {
			sent += fmt.Sprint(bytes)
		}
	}); err != nil || sent != "5" && sent != "6" { // the kernel may count the SYN
		t.Errorf("sent %q, %v", sent, err)
	}

	if n, err := d.Destroy(list.Open[at : at+1]); n != 1 || err != nil {
		t.Fatalf("ended %d, %v", n, err)
	}
	if n, err := d.Destroy(list.Open[at : at+1]); n != 0 || err != nil {
		t.Errorf("ended again: %d, %v", n, err)
	}
	if _, _, err := d.Owner(unix.IPPROTO_TCP, own, peer); err != unix.ENOENT {
		t.Errorf("owner of what was ended: %v", err)
	}
}
