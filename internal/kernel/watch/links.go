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
	master     int32 // the bridge or bond that it is a port of
	program    uint32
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
	const attached, anyProgram, driver, generic, hardware = 2, 4, 5, 6, 7
	for kind, v := range netlink.Attributes(nested) {
		switch {
		case kind == attached && len(v) > 0 && v[0] != 0 && id == 0:
			id = 1 // attached, but the ID is not known
		case (kind == anyProgram || kind == driver || kind == generic || kind == hardware) && len(v) == 4:
			id = binary.NativeEndian.Uint32(v)
		}
	}
	return id
}

// link reads struct ifinfomsg and its attributes.
func (p *Snapshot) link(deleted bool, body []byte) (out []Change) {
	index := int32(binary.NativeEndian.Uint32(body[4:]))
	now := linkState{loopback: binary.NativeEndian.Uint32(body[8:])&unix.IFF_LOOPBACK != 0}
	var conf []byte
	for kind, v := range netlink.Attributes(body[unix.SizeofIfInfomsg:]) {
		switch kind {
		case unix.IFLA_IFNAME:
			now.name = netlink.Text(v)
		case unix.IFLA_ADDRESS:
			now.mac = string(v)
		case unix.IFLA_MASTER:
			if len(v) == 4 {
				now.master = int32(binary.NativeEndian.Uint32(v))
			}
		case unix.IFLA_XDP:
			now.program = XDP(v)
		case unix.IFLA_AF_SPEC:
			conf = v
		case unix.IFLA_LINKINFO:
			now.kind = netlink.Text(nft.Find(v, unix.IFLA_INFO_KIND))
		}
	}
	was, known := p.links[index]
	report := func(d Detail) { out = append(out, d.change(Link, index)) }
	if deleted {
		p.forget(index)
		if known {
			report(Detail{Action: LinkGone, Link: now.String()})
		}
		return out
	}
	if !known {
		report(Detail{Action: LinkAdded, Link: now.String()})
		out[0].Came = true
	} else {
		if was.name != now.name {
			report(Detail{Action: LinkRenamed, Link: was.name, To: now.name})
		}
		if was.mac != now.mac {
			report(Detail{Action: MACChanged, Link: now.name, From: net.HardwareAddr(was.mac).String(), To: net.HardwareAddr(now.mac).String()})
			out[len(out)-1].MAC = net.HardwareAddr(now.mac).String()
		}
		if was.master != now.master && now.master != 0 {
			report(Detail{Action: LinkEnslaved, Link: now.name, To: p.name(now.master)})
		}
	}
	if was.program != now.program && now.program != 0 {
		report(Detail{Action: XDPAttached, Link: now.name})
	}
	if known || len(p.links) < maxLinks {
		p.links[index] = now
	}
	return append(out, p.sysctls.link(index, now.name, conf)...)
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
	a := linkAddress{int32(binary.NativeEndian.Uint32(body[4:])), netip.PrefixFrom(addr, int(body[1]))}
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
	if link.loopback && addr.IsLoopback() || addr == subnet.LinkLocal(net.HardwareAddr(link.mac)) {
		return Change{}, false // the kernel adds these automatically
	}
	c := Detail{Action: AddressAdded, Prefix: a.prefix, Link: link.String()}.change(Address, a.link)
	c.Addr = addr.Unmap()
	return c, true
}
