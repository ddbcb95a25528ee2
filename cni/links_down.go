package cni

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// linksDown brings down the host ends of all veth pairs of a container after a failed ADD, so that no unfiltered packet
// can leave before the runtime's DEL, even if a process is running or the runtime ignores the error. A later ADD uses
// new interfaces. The host ends are read from both the kernel and prevResult, in case the namespace cannot be
// inspected.
func linksDown(netns string, interfaces []api.CNIInterface) error {
	ends, err := hostEnds(netns)
	var errs []error
	if err != nil {
		errs = append(errs, fmt.Errorf("look for interfaces in %s: %w", netns, err))
	}
	for _, i := range interfaces {
		if i.Host != "" && !slices.Contains(ends, i.Host) {
			ends = append(ends, i.Host)
		}
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return errors.Join(append(errs, fmt.Errorf("take interfaces down: %w", err))...)
	}
	defer unix.Close(fd)
	for _, name := range ends {
		info, err := unix.IoctlGetEthtoolDrvinfo(fd, name)
		if err == nil && unix.ByteSliceToString(info.Driver[:]) != "veth" {
			continue // the interface may be shared with other containers, like a bridge
		}
		if err == nil {
			err = takeDown(fd, name)
		}
		if err != nil && !errors.Is(err, unix.ENODEV) {
			errs = append(errs, fmt.Errorf("take interface %s down: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// hostEnds returns the links of this namespace whose peers are in the namespace at path.
func hostEnds(path string) ([]string, error) {
	id, err := namespaceNumber(path)
	if err != nil {
		return nil, err
	}
	if id < 0 { // no link has a peer in that namespace
		return nil, nil
	}
	table, err := syscall.NetlinkRIB(unix.RTM_GETLINK, unix.AF_UNSPEC)
	if err != nil {
		return nil, err
	}
	messages, err := syscall.ParseNetlinkMessage(table)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, m := range messages {
		if m.Header.Type != unix.RTM_NEWLINK {
			continue
		}
		attrs, err := syscall.ParseNetlinkRouteAttr(&m)
		if err != nil {
			return nil, err
		}
		name := ""
		inTarget := false
		for _, a := range attrs {
			switch a.Attr.Type {
			case unix.IFLA_IFNAME:
				name = unix.ByteSliceToString(a.Value)
			case unix.IFLA_LINK_NETNSID:
				inTarget = len(a.Value) == 4 && int32(binary.NativeEndian.Uint32(a.Value)) == id
			}
		}
		if inTarget {
			out = append(out, name)
		}
	}
	return out, nil
}

// namespaceNumber returns the ID by which links of this namespace refer to the one at path, or -1 if none does.
//
// Source: rtnl_net_getid in net/core/net_namespace.c.
func namespaceNumber(path string) (int32, error) {
	ns, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(ns)
	s, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return -1, err
	}
	defer unix.Close(s)
	if err := unix.Sendto(s, nsidRequest(ns), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return -1, err
	}
	reply := make([]byte, 4096)
	n, _, err := unix.Recvfrom(s, reply, 0)
	if err != nil {
		return -1, err
	}
	kind := binary.NativeEndian.Uint16(reply[4:]) // nlmsg_type
	return parseNSID(kind, reply[min(n, unix.SizeofNlMsghdr):n])
}

// The body of an RTM_GETNSID request, and of its response, is struct rtgenmsg and an attribute of 32 bits.
const (
	rtgenmsgSize = 4 // with padding
	nsidBodySize = rtgenmsgSize + unix.SizeofRtAttr + 4
)

// nsidRequest returns the RTM_GETNSID message for the descriptor of a namespace.
func nsidRequest(ns int) []byte {
	order := binary.NativeEndian
	request := make([]byte, unix.SizeofNlMsghdr+nsidBodySize)
	order.PutUint32(request, uint32(len(request)))   // nlmsg_len
	order.PutUint16(request[4:], unix.RTM_GETNSID)   // nlmsg_type
	order.PutUint16(request[6:], unix.NLM_F_REQUEST) // nlmsg_flags
	attr := request[unix.SizeofNlMsghdr+rtgenmsgSize:]
	order.PutUint16(attr, uint16(len(attr)))  // rta_len
	order.PutUint16(attr[2:], unix.NETNSA_FD) // rta_type
	order.PutUint32(attr[unix.SizeofRtAttr:], uint32(ns))
	return request
}

// parseNSID returns the ID or the error in the kernel's response, given its message type and body.
func parseNSID(kind uint16, body []byte) (int32, error) {
	order := binary.NativeEndian
	switch {
	case kind == unix.NLMSG_ERROR && len(body) >= 4:
		return -1, unix.Errno(-int32(order.Uint32(body)))
	case kind == unix.RTM_NEWNSID && len(body) >= nsidBodySize:
		attr := body[rtgenmsgSize:]
		if order.Uint16(attr[2:]) == unix.NETNSA_NSID {
			return int32(order.Uint32(attr[unix.SizeofRtAttr:])), nil
		}
	}
	return -1, errors.New("the kernel's response has no status code")
}

// takeDown clears IFF_UP (netdevice(7)).
func takeDown(fd int, name string) error {
	r, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFFLAGS, r); err != nil {
		return err
	}
	r.SetUint16(r.Uint16() &^ unix.IFF_UP)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, r)
}
