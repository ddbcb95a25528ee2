package hostnet

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// nodeAddrs lists the addresses of the daemon's own namespace, including IPv6 link-local ones, because the node may
// probe its workloads from any of them. It omits the link-local addresses of bridge ports, which are unused and exist
// for every workload. proxy is the subset that exists only on an interface of the Service proxy.
func nodeAddrs() (all, proxy []netip.Addr, err error) {
	links, err := firewall.NodeLinks()
	if err != nil {
		return nil, nil, fmt.Errorf("links of this node: %w", err)
	}
	list, err := firewall.NodeAddrs()
	if err != nil {
		return nil, nil, fmt.Errorf("addresses of this node: %w", err)
	}
	var out []netip.Addr
	for _, a := range list {
		unused := a.Is6() && a.IsLinkLocalUnicast() && links[a.Link].Port
		if !unused {
			out = append(out, a.Addr)
		}
	}
	return ordered.Addrs(out), proxyAddrs(list, links), nil
}

// proxyLinks are the interfaces to which kube-proxy and kube-router assign Service addresses for IPVS.
var proxyLinks = []string{"kube-ipvs0", "kube-dummy-if"}

func proxyAddrs(list []firewall.NodeAddr, links map[int]firewall.NodeLink) (out []netip.Addr) {
	elsewhere := map[netip.Addr]bool{}
	for _, a := range list {
		if slices.Contains(proxyLinks, links[a.Link].Name) {
			out = append(out, a.Addr)
		} else {
			elsewhere[a.Addr] = true
		}
	}
	return slices.DeleteFunc(out, func(a netip.Addr) bool { return elsewhere[a] })
}

// ProxyAddrs returns the Addrs that exist only on an interface of the Service proxy. The caller must not modify them.
func (hn *Monitor) ProxyAddrs() []netip.Addr {
	hn.mu.Lock()
	defer hn.mu.Unlock()
	return hn.proxyAddrs
}

// addrBuffer is the size of the kernel's buffer for address changes. It holds about 1,300, because a node may start
// hundreds of containers at once. It is a variable for tests.
var addrBuffer = 1 << 20

// watchAddrs keeps the node's addresses in the index up to date until ctx ends.
func (hn *Monitor) watchAddrs(ctx context.Context) error {
	for {
		err := hn.followAddrs(ctx)
		if ctx.Err() != nil {
			return nil
		}
		hn.netlinkErrors.Count(telemetry.NetlinkNode, err)
		hn.log.Warn("addresses of this node are read again", "err", err)
		if !routine.Sleep(ctx, routine.RetryEvery) {
			return nil
		}
	}
}

// followAddrs watches addresses until ctx ends or events are lost.
func (hn *Monitor) followAddrs(ctx context.Context) error {
	events := make(chan netlink.AddrUpdate, 64)
	done := make(chan struct{})
	var subscriptionErr error // the error of the library's goroutine, which then closes events
	options := netlink.AddrSubscribeOptions{
		ErrorCallback:          func(err error) { subscriptionErr = err },
		ReceiveBufferSize:      addrBuffer,
		ReceiveBufferForceSize: true,
	}
	if err := netlink.AddrSubscribeWithOptions(events, done, options); err != nil {
		return fmt.Errorf("watch this node's addresses: %w", err)
	}
	defer func() {
		close(done)
		for range events { // the library's goroutine ends when it sees done; it may be sending
		}
	}()
	refresh := true // the first refresh covers the changes before the subscription
	for {
		if refresh {
			if err := hn.RefreshAddrs(); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case e, open := <-events: // the library closes events when the subscription fails
			if !routine.Sleep(ctx, addrPause) {
				return nil
			}
			if open {
				refresh, open = hn.drainAddrEvents(e, events)
			}
			if !open {
				return fmt.Errorf("watch this node's addresses: %w", subscriptionErr)
			}
		}
	}
}

// drainAddrEvents consumes the pending events, so that one refresh covers them all. It reports whether first or one of
// them can change the addresses of the node, and whether the channel is still open.
func (hn *Monitor) drainAddrEvents(first netlink.AddrUpdate, events <-chan netlink.AddrUpdate) (changed, open bool) {
	changed = hn.changesNode(first)
	for len(events) > 0 {
		e, ok := <-events
		if !ok {
			return changed, false
		}
		changed = changed || hn.changesNode(e)
	}
	return changed, true
}

// addrPause is how long address changes are batched. A plugin first creates an interface, which gets an address from the
// kernel, and then adds it to a bridge.
const addrPause = 20 * time.Millisecond

// changesNode reports whether an event can change the addresses of the node. Most concern container links, and a
// refresh lists all interfaces.
func (hn *Monitor) changesNode(e netlink.AddrUpdate) bool {
	a, ok := netip.AddrFromSlice(e.LinkAddress.IP)
	if !ok {
		return true
	}
	a = a.Unmap()
	hn.mu.Lock()
	known := slices.Contains(hn.linkAddrs, a)
	hn.mu.Unlock()
	switch {
	case !e.NewAddr: // a removal
		return known
	case known:
		return false
	case !a.Is6() || !a.IsLinkLocalUnicast():
		return true
	}
	link, err := netlink.LinkByIndex(e.LinkIndex)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return false
	}
	return err != nil || link.Attrs().MasterIndex == 0 // nodeAddrs omits the link-local addresses of bridge ports
}

// NoticeGateways reads the addresses of the node again if the gateways of a new interface are not among them. The
// network plugin may just have assigned a gateway address to a bridge, and the first rules of the workload must treat
// that address as the node's. A gateway that is still unknown afterwards belongs to another machine.
func (hn *Monitor) NoticeGateways(gateways []netip.Addr) {
	known := hn.Addrs()
	isUnknown := func(a netip.Addr) bool { return !slices.Contains(known, a) }
	if !slices.ContainsFunc(gateways, isUnknown) {
		return
	}
	if err := hn.RefreshAddrs(); err != nil { // the watch reads them too
		hn.log.Warn("addresses of this node not read", "err", err)
	}
}

// RefreshAddrs reads the addresses of the node and calls the hook.
func (hn *Monitor) RefreshAddrs() error {
	hn.refreshing.Lock()
	defer hn.refreshing.Unlock()
	addrs, proxy, err := nodeAddrs()
	if err != nil {
		return err
	}
	hn.mu.Lock()
	hn.linkAddrs = addrs
	hn.proxyAddrs = proxy
	hn.mu.Unlock()
	hn.hooks.AddrsChanged()
	return nil
}

// CiliumAddrs returns the addresses from which this node calls pods through Cilium's tunnel, or nil without Cilium.
func CiliumAddrs() (out []netip.Addr) {
	link, err := netlink.LinkByName("cilium_host")
	if err != nil {
		return nil
	}

	list, _ := firewall.NodeAddrs() // the monitor reports this error
	for _, a := range list {
		if a.Link == link.Attrs().Index && a.IsGlobalUnicast() {
			out = append(out, a.Addr)
		}
	}
	return out
}
