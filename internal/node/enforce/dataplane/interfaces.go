package dataplane

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// followHostEnds detects renamed host interfaces and has their guards recreated. Since Linux 6.16 a rename detaches
// the chain, without an event in the container.
func (w *workload) followHostEnds() {
	before := w.Record()
	now := before
	now.Interfaces = slices.Clone(before.Interfaces)
	var renamed []string
	for n, i := range now.Interfaces {
		if i.HostIndex == 0 {
			continue
		}
		name, err := hostnet.InterfaceName(i.HostIndex)
		if err != nil || name == i.Host {
			continue // the workload's own watch detects a deleted interface
		}
		renamed = append(renamed, fmt.Sprintf("the host's end of interface %s was renamed from %s to %s", i.Name, i.Host, name))
		now.Interfaces[n].Host = name
	}
	if len(renamed) == 0 || !w.dp.attaching.TryLock() { // an ADD or DEL is changing the record; retry in a second
		return
	}
	defer w.dp.attaching.Unlock()
	if !slices.EqualFunc(w.Record().Interfaces, before.Interfaces, tamper.SameInterface) {
		return
	}
	if err := w.dp.records.keep(now); err != nil {
		w.log.Warn("interface not stored", "err", err)
	}
	w.replace(now)
	w.dp.announce(w)
	w.schedule("interfaces")
	for _, what := range renamed {
		w.scope.AlertTampering(alert.Tampering{Time: w.dp.now(), What: what, Harmless: true, Severity: alert.High,
			Why:    "only a process on the node can do this; on kernels that bind chains to interface names, the guard was inactive for up to a second, while the namespace rules stayed active",
			Advice: "find out what renames interfaces on this node (a udev rule or a .link file) and exclude container interfaces"})
	}
}

// inspect locates the interfaces and detects redirects.
func (w *workload) inspect(g *nsHandle) {
	g.inspected = time.Now()
	w.locate(g)
	w.followLayout()
	w.followRewriting(g)
}

// locate finds the current interfaces of the workload. The container can rename, move or delete them, and the host can
// add new ones without an ADD, which get a guard like the others.
func (w *workload) locate(g *nsHandle) {
	g.relocate = false
	before := w.Record()
	w.mu.Lock()
	were := w.places
	w.mu.Unlock()
	links, found, own, err := w.inspectLinks(before, were)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) { // the workload's goroutine detects a deleted namespace
			w.log.Warn("interfaces not inspected", "err", err)
		}
		return
	}
	if g.links == nil {
		for _, i := range found {
			g.initial = append(g.initial, i.Name)
		}
	}
	g.links = make([]int, len(links))
	for i, l := range links {
		g.links[i] = l.Attrs().Index
	}
	changed := w.adoptDiscovered(g, before, found, own)
	places := map[string]tamper.Place{}
	w.mu.Lock()
	for _, i := range w.record.Interfaces {
		places[i.Name] = placeOf(i, w.places[i.Name], links)
	}
	moved := !maps.Equal(places, w.places) && w.places != nil
	w.places = places
	w.mu.Unlock()
	if changed || moved {
		w.schedule("interfaces")
	}
}

// inspectLinks lists the links of the namespace that may be the workload's own, and those that only the host can have
// created. It uses a separate goroutine, because netlink's 64 KiB buffer would permanently grow the stack of every
// workload's goroutine.
func (w *workload) inspectLinks(r store.Workload, were map[string]tamper.Place) (links []netlink.Link, found, own []store.Interface, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		links, found, own, err = listInside(r, were)
	}()
	<-done
	return links, found, own, err
}

func listInside(r store.Workload, were map[string]tamper.Place) (links []netlink.Link, found, own []store.Interface, err error) {
	c, err := hostnet.OpenContainer(r.NetNS)
	if err != nil {
		return nil, nil, nil, err
	}
	defer c.Close()
	links, err = hostnet.RetryDump(func() ([]netlink.Link, error) {
		return hostnet.LinksOf(c.NS, func(l netlink.Link) bool {
			a := l.Attrs()
			return c.NodeID >= 0 && a.NetNsID == c.NodeID || slices.ContainsFunc(r.Interfaces, func(i store.Interface) bool {
				return matchesLink(i, l) || a.Name == i.Name || a.Index == were[i.Name].Index
			})
		})
	})
	if err != nil {
		return nil, nil, nil, err
	}
	for _, l := range links {
		a := l.Attrs()
		if c.NodeID < 0 || a.NetNsID != c.NodeID || len(a.HardwareAddr) != 6 || slices.ContainsFunc(r.Interfaces, func(i store.Interface) bool { return !i.Found && matchesLink(i, l) }) {
			continue // its peer or parent is not in the node's namespace
		}
		host, index, err := hostnet.HostEnd(c.NS, l)
		if err != nil {
			continue
		}
		ifc := firewall.Interface{Name: a.Name, Host: host, HostIndex: index, MAC: a.HardwareAddr}
		if ifc.Addrs, err = hostnet.Addresses(c.Handle, l, nil); err != nil {
			continue // deleted meanwhile
		}
		s := store.NewInterface(ifc, "")
		s.Found = true
		found = append(found, s)
	}
	return links, found, ownInterfaces(c.Handle, r, links), nil
}

// matchesLink reports whether a link is this interface, whatever it is called now.
func matchesLink(i store.Interface, l netlink.Link) bool {
	a := l.Attrs()
	if i.HostIndex != 0 && l.Type() == "veth" {
		return a.ParentIndex == i.HostIndex
	}
	return a.Name == i.Name || i.MAC != "" && a.HardwareAddr.String() == i.MAC
}

// placeOf finds an interface among the links of its namespace, and its end on the host.
func placeOf(i store.Interface, was tamper.Place, links []netlink.Link) tamper.Place {
	for _, fits := range []func(netlink.Link) bool{
		func(l netlink.Link) bool { return was.Index != 0 && l.Attrs().Index == was.Index },
		func(l netlink.Link) bool {
			return i.HostIndex != 0 && l.Type() == "veth" && l.Attrs().ParentIndex == i.HostIndex
		},
		func(l netlink.Link) bool { return l.Attrs().Name == i.Name },
	} {
		if at := slices.IndexFunc(links, fits); at >= 0 {
			return tamper.Place{Index: links[at].Attrs().Index, Name: links[at].Attrs().Name}
		}
	}
	p := tamper.Place{Name: i.Name, Absent: true}
	if i.HostIndex != 0 {
		// The interface was moved to another namespace. Its guard still filters the frames from there.
		if host, err := netlink.LinkByIndex(i.HostIndex); err == nil && host.Attrs().Name == i.Host {
			p.Absent = false
		}
	}
	return p
}

// HasMAC reports whether a workload of this node has an interface with that address.
func (dp *Manager) HasMAC(id string, mac [6]byte) bool {
	w := dp.lookup(id)
	return w != nil && w.hasMAC(net.HardwareAddr(mac[:]).String())
}

func (w *workload) hasMAC(mac string) bool {
	return slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool { return i.MAC == mac })
}

// HostEndGone reports whether the node has no end of the interface.
func HostEndGone(i store.Interface) bool { return placeOf(i, tamper.Place{}, nil).Absent }

// UsesHostEnd reports whether a workload has the host interface.
func (dp *Manager) UsesHostEnd(ifindex int) bool { return dp.workloadByIfindex(ifindex) != nil }

// RedirectChanged reconciles the workload of a host interface whose traffic control changed.
func (dp *Manager) RedirectChanged(ifindex int) {
	if w := dp.workloadByIfindex(ifindex); w != nil {
		w.schedule("traffic control")
	}
}
