package hostnet

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// inNamespaceOfLinks runs f on a thread in a network namespace of its own with so many bridges, each of which has an
// address, and while others come and go there.
func inNamespaceOfLinks(t *testing.T, links int, f func(there *netlink.Handle) error) {
	t.Helper()
	roottest.Need(t)
	failed := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // for good: the thread ends with its namespace
		failed <- func() error {
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				return err
			}
			there, err := netlink.NewHandle(unix.NETLINK_ROUTE)
			if err != nil {
				return err
			}
			defer there.Close()
			for i := range links {
				if err := addBridge(there, i); err != nil {
					return err
				}
			}
			end, done := make(chan struct{}), make(chan struct{})
			defer func() { close(end); <-done }()
			go func() {
				defer close(done)
				for {
					select {
					case <-end:
						return
					case <-time.After(10 * time.Millisecond): // more than any node has
						_ = addBridge(there, links)
						_ = there.LinkDel(bridge(links))
					}
				}
			}()
			return f(there)
		}()
	}()
	if err := <-failed; err != nil {
		t.Error(err)
	}
}

func bridge(i int) *netlink.Bridge {
	return &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: fmt.Sprintf("br%d", i)}}
}

func bridgeAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}) }

func addBridge(there *netlink.Handle, i int) error {
	b := bridge(i)
	if err := there.LinkAdd(b); err != nil {
		return err
	}
	return there.AddrAdd(b, &netlink.Addr{IPNet: &net.IPNet{IP: bridgeAddr(i).AsSlice(), Mask: net.CIDRMask(32, 32)}})
}

// TestListsAmongChanges: a node's links and addresses can be read while others come and go.
func TestListsAmongChanges(t *testing.T) {
	t.Parallel()
	const links = 300 // more than fit in one message of the kernel
	inNamespaceOfLinks(t, links, func(*netlink.Handle) error {
		for range 100 {
			if list, _, err := nodeAddrs(); err != nil || len(list) < links {
				return fmt.Errorf("%d addresses, %w", len(list), err)
			}
		}
		return nil
	})
}

// TestAddressesLost verifies that the node's addresses are read again when more of them change than the kernel can
// report.
func TestAddressesLost(t *testing.T) {
	defer func(n int) { addrBuffer = n }(addrBuffer)
	addrBuffer = 2048
	const last = 25
	var logged bytes.Buffer
	d := New(env.Env{Log: slog.New(slog.NewTextHandler(&logged, nil)), NetlinkErrors: telemetry.NewNetlinkErrors()})
	d.Connect(Hooks{AddrsChanged: func() {}})
	inNamespaceOfLinks(t, 10, func(there *netlink.Handle) error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		go func() { // ends with ctx
			defer cancel()
			busy, err := there.LinkByName("br0")
			for i := 0; err == nil && i < 2000; i++ { // far faster than they are looked at
				a := &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(10, 1, byte(i>>8), byte(i)), Mask: net.CIDRMask(32, 32)}}
				err = there.AddrAdd(busy, a)
			}
			if err != nil || addBridge(there, last) != nil {
				return
			}
			wait.Within(wait.Patience, func() bool { return ctx.Err() != nil || d.hasAddr(bridgeAddr(last)) })
		}()
		return d.watchAddrs(ctx)
	})
	if !d.hasAddr(bridgeAddr(last)) {
		t.Error("the last address is not known")
	}
	if !strings.Contains(logged.String(), "read again") {
		t.Error("no change was lost: this test shows nothing")
	}
}

func (d *Monitor) hasAddr(a netip.Addr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.linkAddrs, a)
}
