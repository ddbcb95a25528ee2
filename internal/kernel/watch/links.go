package watch

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
)

type linkState struct {
	name, kind string
	mac        string // the raw bytes of the address
	loopback   bool
	master     int32  // the bridge or bond that it is a port of
	program    uint32 // the ID of its XDP program, or zero
	dumpHash   uint64 // hash of its message in the last dump; zero after an event
}

type linkAddress struct {
	link   int32
	prefix netip.Prefix
}

// XDP returns the program ID in an IFLA_XDP attribute, or zero.
//
// Source: uapi/linux/if_link.h.
func XDP(nested []byte) (id uint32) {
	const (
		attached   = 2 // IFLA_XDP_ATTACHED
		anyProgram = 4 // IFLA_XDP_PROG_ID
		driver     = 5 // IFLA_XDP_DRV_PROG_ID
		generic    = 6 // IFLA_XDP_SKB_PROG_ID
		hardware   = 7 // IFLA_XDP_HW_PROG_ID
	)
	for kind, v := range netlink.Attributes(nested) {
		switch kind {
		case attached:
			if id == 0 && len(v) > 0 && v[0] != 0 {
				id = 1 // attached, but the ID is not known
			}
		case anyProgram, driver, generic, hardware:
			if len(v) == 4 {
				id = binary.NativeEndian.Uint32(v)
			}
		}
	}
	return id
}

// parseLink decodes struct ifinfomsg and its attributes. spec is IFLA_AF_SPEC, which has the sysctls of the interface.
func parseLink(body []byte) (index int32, link linkState, spec []byte) {
	index = int32(binary.NativeEndian.Uint32(body[4:]))
	link.loopback = binary.NativeEndian.Uint32(body[8:])&unix.IFF_LOOPBACK != 0
	for kind, v := range netlink.Attributes(body[unix.SizeofIfInfomsg:]) {
		switch kind {
		case unix.IFLA_IFNAME:
			link.name = netlink.Text(v)
		case unix.IFLA_ADDRESS:
			link.mac = string(v)
		case unix.IFLA_MASTER:
			if len(v) == 4 {
				link.master = int32(binary.NativeEndian.Uint32(v))
			}
		case unix.IFLA_XDP:
			link.program = XDP(v)
		case unix.IFLA_AF_SPEC:
			spec = v
		case unix.IFLA_LINKINFO:
			link.kind = netlink.Text(nft.Find(v, unix.IFLA_INFO_KIND))
		}
	}
	return index, link, spec
}

// link processes a message about an interface and returns the changes.
func (p *Snapshot) link(deleted bool, body []byte) (out []Change) {
	index, now, spec := parseLink(body)
	was, known := p.links[index]
	if deleted {
		p.forget(index)
		if known {
			out = append(out, Detail{Action: LinkGone, Link: now.String()}.change(Link, index))
		}
		return out
	}
	if known {
		out = p.linkChanges(index, was, now)
	} else {
		added := Detail{Action: LinkAdded, Link: now.String()}.change(Link, index)
		added.Came = true
		out = append(out, added)
	}
	if was.program != now.program && now.program != 0 {
		out = append(out, Detail{Action: XDPAttached, Link: now.name}.change(Link, index))
	}
	if known || len(p.links) < maxLinks {
		p.links[index] = now
	}
	return append(out, p.sysctls.link(index, now.name, spec)...)
}

// linkChanges returns the changes of the name, the MAC address and the master of a known interface.
func (p *Snapshot) linkChanges(index int32, was, now linkState) (out []Change) {
	if was.name != now.name {
		out = append(out, Detail{Action: LinkRenamed, Link: was.name, To: now.name}.change(Link, index))
	}
	if was.mac != now.mac {
		from := net.HardwareAddr(was.mac).String()
		to := net.HardwareAddr(now.mac).String()
		c := Detail{Action: MACChanged, Link: now.name, From: from, To: to}.change(Link, index)
		c.MAC = to
		out = append(out, c)
	}
	if was.master != now.master && now.master != 0 {
		out = append(out, Detail{Action: LinkEnslaved, Link: now.name, To: p.name(now.master)}.change(Link, index))
	}
	return out
}

// forget removes the state of a deleted interface, because its index may be reused.
func (p *Snapshot) forget(index int32) {
	delete(p.links, index)
	p.sysctls.forget(index)
	maps.DeleteFunc(p.addresses, func(a linkAddress, _ struct{}) bool { return a.link == index })
	maps.DeleteFunc(p.routes, func(r routeKey, _ struct{}) bool { return r.link == index })
	maps.DeleteFunc(p.qdiscs, func(q qdisc, _ struct{}) bool { return q.link == index })
}

// name returns the name of an interface, or its index if the name is unknown.
func (p *Snapshot) name(index int32) string {
	if l, known := p.links[index]; known {
		return l.name
	}
	return fmt.Sprintf("interface %d", index)
}

func (k linkState) String() string {
	if k.kind == "" {
		return k.name
	}
	return k.name + " (" + k.kind + ")"
}

// address reads struct ifaddrmsg and its attributes.
func (p *Snapshot) address(deleted bool, body []byte) (Change, bool) {
	addr := netlink.Address(body[unix.SizeofIfAddrmsg:])
	a := linkAddress{
		link:   int32(binary.NativeEndian.Uint32(body[4:])),
		prefix: netip.PrefixFrom(addr, int(body[1])),
	}
	if deleted {
		delete(p.addresses, a)
		return Change{}, false
	}
	if _, known := p.addresses[a]; known || !a.prefix.IsValid() {
		return Change{}, false
	}
	if len(p.addresses) < maxAddresses {
		p.addresses[a] = struct{}{}
	}
	link, known := p.links[a.link]
	if !known { // the interface is beyond maxLinks
		link.name = fmt.Sprintf("number %d", a.link)
	}
	isLoopback := link.loopback && addr.IsLoopback()
	if isLoopback || addr == subnet.LinkLocal(net.HardwareAddr(link.mac)) {
		return Change{}, false // the kernel adds these automatically
	}
	c := Detail{Action: AddressAdded, Prefix: a.prefix, Link: link.String()}.change(Address, a.link)
	c.Addr = addr.Unmap()
	return c, true
}
