package dataplane

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
)

// maxFormed limits the kernel-generated addresses of one interface. Each prefix has one stable address and up to seven
// temporary ones, each of which is preferred for a day.
const maxFormed = 32

// formedAddrs returns the IPv6 addresses that the kernel generated for an interface. The container cannot choose
// them: they derive from the MAC (RFC 4291) or have a flag that only the kernel sets (RFC 7217, RFC 8981). Package
// firewall handles the link-local address derived from the MAC.
func formedAddrs(inside *netlink.Handle, l netlink.Link) ([]netip.Addr, error) {
	list, err := hostnet.RetryDump(func() ([]netlink.Addr, error) { return inside.AddrList(l, netlink.FAMILY_V6) })
	var out []netip.Addr
	for _, x := range list {
		a, ok := netip.AddrFromSlice(x.IP)
		size, _ := x.Mask.Size()
		if !ok || size != 64 {
			continue
		}
		generated := x.Flags&(unix.IFA_F_STABLE_PRIVACY|unix.IFA_F_TEMPORARY) != 0
		if endsInMAC(a, l.Attrs().HardwareAddr) {
			generated = !a.IsLinkLocalUnicast()
		}
		if generated {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out[:min(len(out), maxFormed)], err
}

// endsInMAC reports whether the lower half of an address follows from a MAC (RFC 4291, appendix A).
func endsInMAC(a netip.Addr, mac net.HardwareAddr) bool {
	linkLocal := subnet.LinkLocal(mac)
	return linkLocal.IsValid() && a.Is6() && bytes.Equal(linkLocal.AsSlice()[8:], a.AsSlice()[8:])
}

// renewed returns the announced interfaces with their kernel-generated addresses, and with a new MAC if a later
// plugin set one.
func (w *workload) renewed(inKernel []store.Interface) []store.Interface {
	out := announcedInterfaces(w.Record())
	for n, i := range out {
		at := slices.IndexFunc(inKernel, func(k store.Interface) bool { return k.Name == i.Name })
		if at < 0 {
			continue
		}
		out[n].Formed = slices.DeleteFunc(slices.Clone(inKernel[at].Formed), w.isElsewhere)
		if len(out[n].Formed) == 0 {
			out[n].Formed = nil
		}
		if inKernel[at].MAC != i.MAC && w.justAttached() && !w.dp.usesMAC(w, inKernel[at].MAC) {
			out[n].MAC = inKernel[at].MAC
		}
	}
	return out
}

// justAttached reports whether later plugins in the chain may still be running.
func (w *workload) justAttached() bool {
	return time.Since(w.Attached()) < UnannouncedWait
}

// usesMAC reports whether another workload or the node has a MAC.
func (dp *Manager) usesMAC(me *workload, mac string) bool {
	if slices.ContainsFunc(dp.all(), func(w *workload) bool { return w != me && w.hasMAC(mac) }) {
		return true
	}
	own, err := net.Interfaces()
	return err != nil || slices.ContainsFunc(own, func(i net.Interface) bool { return i.HardwareAddr.String() == mac })
}

// isElsewhere reports whether an address belongs to another workload or to a pod range.
func (w *workload) isElsewhere(a netip.Addr) bool {
	if a.IsLinkLocalUnicast() {
		return false
	}
	blocks := w.dp.cfg.PodBlocks
	if w.dp.cfg.Cluster != nil {
		blocks = slices.Concat(blocks, w.dp.cfg.Cluster.NodePodBlocks)
	}
	if slices.ContainsFunc(blocks, func(p netip.Prefix) bool { return p.Contains(a) }) {
		return true
	}
	owner := w.dp.index.View().Owner(a)
	return owner != nil && owner.ID != w.id
}

// ownInterfaces reads the announced interfaces from the kernel.
func ownInterfaces(inside *netlink.Handle, r store.Workload, links []netlink.Link) []store.Interface {
	var out []store.Interface
	for _, i := range announcedInterfaces(r) {
		at := slices.IndexFunc(links, func(l netlink.Link) bool { return matchesLink(i, l) })
		if at < 0 {
			continue
		}
		formed, err := formedAddrs(inside, links[at])
		if err != nil {
			formed = i.Formed
		}
		a := links[at].Attrs()
		mac := a.HardwareAddr.String()
		if a.MasterIndex != 0 || a.Name != i.Name {
			mac = i.MAC // the link was enslaved or renamed, so a new MAC is the work of a guest and not of a CNI plugin
		}
		out = append(out, store.Interface{Name: i.Name, MAC: mac, Formed: formed})
	}
	return out
}

// macsOf returns the hardware addresses of a local workload.
func (dp *Manager) macsOf(id string) (out []net.HardwareAddr) {
	if w := dp.lookup(id); w != nil {
		for _, i := range w.Record().Interfaces {
			if mac, err := net.ParseMAC(i.MAC); err == nil {
				out = append(out, mac)
			}
		}
	}
	return out
}

// HasConfigured reports whether a local workload has added an address to one of its runtime interfaces.
func (dp *Manager) HasConfigured(id string, a netip.Addr) bool {
	w := dp.lookup(id)
	return w != nil && slices.Contains(w.currentLayout().Addrs, a)
}

// AddForeignSender records that a service sends frames with a foreign source, and adapts the rules of its workloads.
func (dp *Manager) AddForeignSender(s identity.Service) {
	if !dp.protector.AddSender(s) {
		return
	}
	for _, w := range dp.all() {
		if dp.ServiceOf(w) == s {
			w.schedule("foreign source")
		}
	}
}
