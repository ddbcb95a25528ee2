// Package topology finds out how a workload uses the interfaces that its runtime gave it: whether their frames
// bypass its IP stack, and whether it has interfaces of its own behind them.
package topology

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Root in a container can create any number of interfaces and addresses.
const (
	maxExternal = 32 // with more, all interfaces are filtered
	maxAddrs    = 256
)

var (
	// stackedKinds receive frames of their parent before the parent's IP stack does.
	stackedKinds = []string{"macvlan", "macvtap", "ipvlan", "ipvtap", "vlan", "macsec"}
	// fallbackKinds have a device in every namespace once their module is loaded. It is down.
	fallbackKinds = []string{"ipip", "sit", "ip6tnl", "gre", "gretap", "erspan", "ip6gre", "vti", "vti6"}
)

// Layout describes a network namespace. Interfaces are given by index.
type Layout struct {
	// External interfaces lead to the node or to hardware. Sorted.
	External []int
	// Internal reports that there are other interfaces besides loopback.
	Internal bool
	// Bypassed are runtime interfaces whose frames go to a bridge, a stacked device, traffic control, XDP or
	// a network stack in user space. Sorted.
	Bypassed []int
	// Addrs are the addresses on runtime interfaces that the runtime did not assign.
	Addrs []netip.Addr
	// Missing reports that a runtime interface was deleted or moved to another namespace.
	Missing bool
}

// reader collects a Layout from netlink dumps.
type reader struct {
	Layout
	runtime  map[int][]netip.Addr
	nodeID   int // the ID of the node's namespace in the workload's; negative if there is none
	present  int // the number of runtime interfaces in the namespace
	up       []int
	assigned map[int][]netip.Addr // addresses of runtime that are still configured
}

// Read inspects a namespace. runtime holds the addresses that the runtime assigned to each of its interfaces.
func Read(ns *os.File, runtime map[int][]netip.Addr) (Layout, error) {
	r := &reader{runtime: runtime, assigned: map[int][]netip.Addr{}}
	done := make(chan error, 1)
	go func() { done <- r.read(ns) }() // netlink's 64 KiB buffer would grow the caller's stack for good
	if err := <-done; err != nil {
		return Layout{}, fmt.Errorf("read the interfaces of %s: %w", ns.Name(), err)
	}
	for _, index := range r.up {
		if lostAddrs(runtime[index], r.assigned[index]) {
			r.bypass(index)
		}
	}
	r.Missing = r.present < len(runtime)
	if len(r.External) > maxExternal {
		r.External = nil
	}
	slices.Sort(r.External)
	slices.Sort(r.Bypassed)
	return r.Layout, nil
}

// lostAddrs reports whether an interface has lost all of its addresses, or all those of IPv4. gVisor removes them. The
// loss of only IPv6 does not count, because a workload may just disable it.
func lostAddrs(given, remaining []netip.Addr) bool {
	lostAll := len(given) > 0 && len(remaining) == 0
	lostIPv4 := slices.ContainsFunc(given, netip.Addr.Is4) && !slices.ContainsFunc(remaining, netip.Addr.Is4)
	return lostAll || lostIPv4
}

func (r *reader) read(ns *os.File) (err error) {
	if r.nodeID, err = nodeID(ns); err != nil {
		return err
	}
	s, err := nl.GetNetlinkSocketAt(vnetns.NsHandle(ns.Fd()), vnetns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer s.Close()
	return errors.Join(
		dump(s, unix.RTM_GETLINK, unix.RTM_NEWLINK, nl.NewIfInfomsg(unix.AF_UNSPEC), r.link),
		dump(s, unix.RTM_GETADDR, unix.RTM_NEWADDR, nl.NewIfAddrmsg(unix.AF_UNSPEC), r.address),
		dump(s, unix.RTM_GETQDISC, unix.RTM_NEWQDISC, &nl.TcMsg{Family: nl.FAMILY_ALL}, r.qdisc))
}

func nodeID(ns *os.File) (int, error) {
	node, err := netns.Open(netns.OwnPath)
	if err != nil {
		return 0, err
	}
	defer node.Close()
	inside, err := netlink.NewHandleAt(vnetns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return 0, err
	}
	defer inside.Close()
	return inside.GetNetNsIdByFd(int(node.Fd()))
}

// dump passes the messages of a dump to a function one at a time.
func dump(s *nl.NetlinkSocket, request int, response uint16, header nl.NetlinkRequestData, each func([]byte) error) error {
	req := nl.NewNetlinkRequest(request, unix.NLM_F_DUMP)
	req.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: s}}
	req.AddData(header)
	var eachErr error
	err := req.ExecuteIter(unix.NETLINK_ROUTE, response, func(m []byte) bool {
		eachErr = each(m)
		return eachErr == nil
	})
	return errors.Join(err, eachErr)
}

// bypass adds an interface to Bypassed if the runtime created it.
func (r *reader) bypass(index int) {
	if _, ok := r.runtime[index]; ok && !slices.Contains(r.Bypassed, index) {
		r.Bypassed = append(r.Bypassed, index)
	}
}

func (r *reader) link(m []byte) error {
	l, err := netlink.LinkDeserialize(nil, m)
	if err != nil {
		return err
	}
	a := l.Attrs()
	_, runtime := r.runtime[a.Index]
	up := a.RawFlags&unix.IFF_UP != 0
	if runtime {
		r.present++
	}
	if runtime && up {
		r.up = append(r.up, a.Index)
	}
	hasXDP := a.Xdp != nil && a.Xdp.Attached
	linkedToNode := r.nodeID >= 0 && a.NetNsID == r.nodeID
	if a.MasterIndex != 0 || hasXDP {
		r.bypass(a.Index)
	}
	if a.NetNsID < 0 && slices.Contains(stackedKinds, l.Type()) {
		r.bypass(a.ParentIndex)
	}
	switch {
	case a.RawFlags&unix.IFF_LOOPBACK != 0: // neither external nor internal
	case runtime || linkedToNode || l.Type() == "device":
		if len(r.External) <= maxExternal { // one more than the limit tells Read that there are too many
			r.External = append(r.External, a.Index)
		}
	case up || !slices.Contains(fallbackKinds, l.Type()):
		r.Internal = true
	}
	return nil
}

func (r *reader) address(m []byte) error {
	header := nl.DeserializeIfAddrmsg(m)
	index := int(header.Index)
	given, runtime := r.runtime[index]
	if !runtime {
		return nil
	}
	attrs, err := nl.ParseRouteAttr(m[header.Len():])
	var addr netip.Addr
	for _, attr := range attrs { // where both are present, IFA_ADDRESS is the peer's
		isFallback := attr.Attr.Type == unix.IFA_ADDRESS && !addr.IsValid()
		if attr.Attr.Type == unix.IFA_LOCAL || isFallback {
			addr, _ = netip.AddrFromSlice(attr.Value)
		}
	}
	switch {
	case slices.Contains(r.assigned[index], addr): // a duplicate
	case slices.Contains(given, addr):
		r.assigned[index] = append(r.assigned[index], addr)
	case len(r.Addrs) < maxAddrs:
		r.Addrs = append(r.Addrs, addr)
	}
	return err
}

func (r *reader) qdisc(m []byte) error {
	if msg := nl.DeserializeTcMsg(m); msg.Parent == netlink.HANDLE_INGRESS { // clsact has the same handle
		r.bypass(int(msg.Ifindex))
	}
	return nil
}
