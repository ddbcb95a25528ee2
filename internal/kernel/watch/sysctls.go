package watch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Attributes of RTM_NEWNETCONF, and the special values of the interface index (uapi/linux/netconf.h).
const (
	netconfIfindex             = 1
	netconfForwarding          = 2
	netconfRPFilter            = 3
	netconfMulticastForwarding = 4
	netconfProxy               = 5
	netconfBroadcastForwarding = 8

	netconfIndexAll     = -1
	netconfIndexDefault = -2
)

// The sysctls that affect where packets may come from or go to. Only forwarding, reverse path filtering and proxying
// raise an event (RTM_NEWNETCONF). The other values of an interface are part of every link dump, and those of the whole
// namespace are read from /proc.
var (
	// The IPv4 sysctls of an interface, by their number in uapi/linux/ip.h. Number 1 is at index 0 of IFLA_INET_CONF.
	linkSysctls4 = map[int]string{3: "proxy_arp", 4: "accept_redirects", 5: "secure_redirects", 6: "send_redirects",
		8: "rp_filter", 9: "accept_source_route", 13: "arp_filter", 18: "arp_announce", 19: "arp_ignore", 21: "arp_accept",
		23: "accept_local", 25: "proxy_arp_pvlan", 26: "route_localnet"}
	// The IPv6 sysctls of an interface, by their number in uapi/linux/ipv6.h, which is their index in IFLA_INET6_CONF.
	linkSysctls6 = map[int]string{3: "accept_ra", 4: "accept_redirects", 5: "autoconf", 17: "accept_ra_defrtr", 18: "accept_ra_pinfo",
		24: "accept_source_route", 44: "seg6_enabled", 51: "rpl_seg_enabled"}
	// These raise events (uapi/linux/netconf.h).
	notifiedSysctls = map[uint16]string{
		netconfForwarding:          "forwarding",
		netconfRPFilter:            "rp_filter",
		netconfMulticastForwarding: "mc_forwarding",
		netconfProxy:               "proxy_arp", // proxy_ndp for IPv6
		netconfBroadcastForwarding: "bc_forwarding",
	}

	sysctlFiles = []string{
		"ipv4/conf/all/accept_redirects", "ipv4/conf/all/secure_redirects", "ipv4/conf/all/send_redirects",
		"ipv4/conf/all/accept_source_route", "ipv4/conf/all/arp_filter", "ipv4/conf/all/arp_announce",
		"ipv4/conf/all/arp_ignore", "ipv4/conf/all/arp_accept", "ipv4/conf/all/accept_local",
		"ipv4/conf/all/route_localnet", "ipv4/ip_nonlocal_bind", "ipv6/ip_nonlocal_bind",
		"ipv6/conf/all/accept_source_route", "ipv6/conf/all/seg6_enabled",
	}
)

// sysctls has the last known values.
type sysctls struct {
	notified map[notifiedKey]int32
	links    map[int32]*[2]linkSysctls // by interface index: IPv4 and IPv6
	all      []sysctlText              // the values of sysctlFiles
	files    []int                     // descriptors of sysctlFiles, -1 for those that this kernel lacks; nil until they are open
}

// notifiedKey identifies a value that raises events, by family, interface (or all, or default) and attribute.
type notifiedKey struct {
	family    byte
	link      int32
	attribute uint16
}

// linkSysctls are an interface's values of one family, in the order of the kernel.
type linkSysctls [64]int32

func newSysctls() sysctls {
	return sysctls{notified: map[notifiedKey]int32{}, links: map[int32]*[2]linkSysctls{}}
}

func sysctlChange(index int32, name string, was, now any) Change {
	d := Detail{Action: SysctlChanged, Name: "net." + name, From: fmt.Sprint(was), To: fmt.Sprint(now)}
	return d.change(Sysctl, max(index, 0)) // netconfIndexAll is negative, and names no interface
}

// parseNetconf decodes struct netconfmsg and its attributes: the interface index, and the values of notifiedSysctls.
func parseNetconf(body []byte) (index int32, values map[uint16]int32) {
	index = netconfIndexDefault
	values = map[uint16]int32{}
	for kind, v := range netlink.Attributes(body[4:]) {
		if len(v) != 4 {
			continue
		}
		n := int32(binary.NativeEndian.Uint32(v))
		if kind == netconfIfindex {
			index = n
		} else if notifiedSysctls[kind] != "" {
			values[kind] = n
		}
	}
	return index, values
}

// netconf processes an RTM_NEWNETCONF message and returns the changes.
func (s *sysctls) netconf(body []byte, links map[int32]linkState) (out []Change) {
	family := body[0]
	index, values := parseNetconf(body)
	if index == netconfIndexDefault { // a default affects only future interfaces, which are reported when they are added
		return nil
	}
	link, known := links[index]
	name := link.name
	if index == netconfIndexAll {
		name = "all"
		known = true
	}
	for kind, now := range values {
		key := notifiedKey{family, index, kind}
		was, had := s.notified[key]
		if known || had {
			s.notified[key] = now
		}
		if !had || was == now {
			continue
		}
		setting := notifiedSysctls[kind]
		if kind == netconfProxy && family == unix.AF_INET6 {
			setting = "proxy_ndp"
		}
		c := sysctlChange(index, linkSysctlName(family, name, setting), was, now)
		c.Detail.Forwarding = kind == netconfForwarding
		out = append(out, c)
	}
	return out
}

// linkSysctlName returns the name of an interface's sysctl below net, such as ipv4.conf.eth0.rp_filter.
func linkSysctlName(family byte, link, setting string) string {
	if family == unix.AF_INET6 {
		return "ipv6.conf." + link + "." + setting
	}
	return "ipv4.conf." + link + "." + setting
}

// confLayout describes the array of one family's values in IFLA_AF_SPEC.
type confLayout struct {
	slot        int            // the index of the family in sysctls.links
	attribute   uint16         // the attribute that has the array
	names       map[int]string // by the number of the sysctl
	firstNumber int            // the number of the sysctl at index 0
}

var confLayouts = map[uint16]confLayout{
	unix.AF_INET:  {slot: 0, attribute: unix.IFLA_INET_CONF, names: linkSysctls4, firstNumber: 1},
	unix.AF_INET6: {slot: 1, attribute: unix.IFLA_INET6_CONF, names: linkSysctls6, firstNumber: 0},
}

// parse reads the array from the attributes of the family, and returns the number of values.
func (values *linkSysctls) parse(attrs []byte, layout confLayout) int {
	array := nft.Find(attrs, layout.attribute)
	n := min(len(array)/4, len(values))
	for i := range n {
		values[i] = int32(binary.NativeEndian.Uint32(array[4*i:]))
	}
	return n
}

// link reads IFLA_AF_SPEC: the values of one interface, of both families.
func (s *sysctls) link(index int32, name string, spec []byte) (out []Change) {
	current := &[2]linkSysctls{}
	previous := s.links[index]
	for family, attrs := range netlink.Attributes(spec) {
		layout, ok := confLayouts[family]
		if !ok {
			continue
		}
		n := current[layout.slot].parse(attrs, layout)
		if previous == nil {
			continue
		}
		_, hasEvents := s.notified[notifiedKey{byte(family), index, netconfRPFilter}]
		for i, now := range current[layout.slot][:n] {
			was := previous[layout.slot][i]
			setting := layout.names[layout.firstNumber+i]
			reportedByEvent := hasEvents && (setting == "rp_filter" || setting == "proxy_arp")
			if setting != "" && was != now && !reportedByEvent {
				out = append(out, sysctlChange(index, linkSysctlName(byte(family), name, setting), was, now))
			}
		}
	}
	if previous != nil || len(s.links) < maxLinks {
		s.links[index] = current
	}
	return out
}

// open opens sysctlFiles in the namespace of the calling thread. They stay open, because the cost of a lookup by name
// grows with the number of namespaces.
func (s *sysctls) open() {
	for _, name := range sysctlFiles {
		s.files = append(s.files, openSysctl(name))
	}
}

func (s *sysctls) close() {
	for _, fd := range s.files {
		if fd >= 0 {
			_ = unix.Close(fd)
		}
	}
	s.files = nil
}

// readAll reads the sysctls of the whole namespace.
func (s *sysctls) readAll() (out []Change) {
	initialized := s.all != nil
	if !initialized {
		s.all = make([]sysctlText, len(s.files))
	}
	for i, fd := range s.files {
		was := s.all[i]
		now := readSysctl(fd)
		if initialized && now != was && now != (sysctlText{}) {
			out = append(out, sysctlChange(0, strings.ReplaceAll(sysctlFiles[i], "/", "."), was, now))
		}
		s.all[i] = now
	}
	return out
}

// openSysctl returns a descriptor, or -1 if this kernel lacks the sysctl. It avoids os.File, because the file is read
// often and needs no poller.
func openSysctl(name string) int {
	fd, err := unix.Open("/proc/sys/net/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1
	}
	return fd
}

// sysctlText is a number as /proc prints it. It is empty if the read failed.
type sysctlText [12]byte

func (t sysctlText) String() string { return string(bytes.TrimRight(t[:], "\n\x00")) }

func readSysctl(fd int) (t sysctlText) {
	if _, err := unix.Pread(fd, t[:], 0); err != nil {
		return sysctlText{}
	}
	return t
}

// forget removes the values of a deleted interface.
func (s *sysctls) forget(index int32) {
	delete(s.links, index)
	maps.DeleteFunc(s.notified, func(k notifiedKey, _ int32) bool { return k.link == index })
}
