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
	updated := before
	updated.Interfaces = slices.Clone(before.Interfaces)
	var renamed []string
	for n, i := range updated.Interfaces {
		if i.HostIndex == 0 {
			continue
		}
		name, err := hostnet.InterfaceName(i.HostIndex)
		if err != nil || name == i.Host {
			continue // the workload's own watch detects a deleted interface
		}
		renamed = append(renamed, fmt.Sprintf("the host's end of interface %s was renamed from %s to %s", i.Name, i.Host, name))
		updated.Interfaces[n].Host = name
	}
	if len(renamed) == 0 {
		return
	}
	if !w.dp.attaching.TryLock() {
		return // an ADD or DEL is changing the record; retry in a second
	}
	defer w.dp.attaching.Unlock()
	if !slices.EqualFunc(w.Record().Interfaces, before.Interfaces, tamper.SameInterface) {
		return // an ADD or DEL changed the record before the lock was taken
	}
	if err := w.dp.records.keep(updated); err != nil {
		w.log.Warn("interface not stored", "err", err)
	}
	w.replace(updated)
	w.dp.announce(w)
	w.schedule("interfaces")
	for _, change := range renamed {
		w.scope.AlertTampering(alert.Tampering{
			Time:     w.dp.now(),
			What:     change,
			Harmless: true,
			Severity: alert.High,
			Why: "only a process on the node can do this; on kernels that bind chains to interface names, " +
				"the guard was inactive for up to a second, while the namespace rules stayed active",
			Advice: "find out what renames interfaces on this machine (a udev rule or a .link file) and exclude container interfaces",
		})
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
	previous := w.places
	w.mu.Unlock()
	inside, err := inspectLinks(before, previous)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) { // the workload's goroutine detects a deleted namespace
			w.log.Warn("interfaces not inspected", "err", err)
		}
		return
	}
	if g.links == nil { // the first inspection
		for _, i := range inside.discovered {
			g.initial = append(g.initial, i.Name)
		}
	}
	g.links = make([]int, len(inside.links))
	for i, l := range inside.links {
		g.links[i] = l.Attrs().Index
	}
	changed := w.adoptDiscovered(g, before, inside.discovered, inside.announced)
	places := map[string]tamper.Place{}
	w.mu.Lock()
	for _, i := range w.record.Interfaces {
		places[i.Name] = placeOf(i, w.places[i.Name], inside.links)
	}
	moved := !maps.Equal(places, w.places) && w.places != nil
	w.places = places
	w.mu.Unlock()
	if changed || moved {
		w.schedule("interfaces")
	}
}

// inspection is the result of reading the links of a namespace.
type inspection struct {
	links      []netlink.Link    // those that may be the workload's own, or that only the host can have created
	discovered []store.Interface // created by the host without an ADD
	announced  []store.Interface // see ownInterfaces
}

// inspectLinks runs listInside on a separate goroutine, because netlink's 64 KiB buffer would permanently grow the stack
// of every workload's goroutine.
func inspectLinks(r store.Workload, previous map[string]tamper.Place) (result inspection, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = listInside(r, previous)
	}()
	<-done
	return result, err
}

// listInside reads the links of a workload. previous has the locations of its interfaces at the last inspection.
func listInside(r store.Workload, previous map[string]tamper.Place) (inspection, error) {
	c, err := hostnet.OpenContainer(r.NetNS)
	if err != nil {
		return inspection{}, err
	}
	defer c.Close()
	relevant := func(l netlink.Link) bool {
		a := l.Attrs()
		return leadsToNode(c, l) || slices.ContainsFunc(r.Interfaces, func(i store.Interface) bool {
			return matchesLink(i, l) || a.Name == i.Name || a.Index == previous[i.Name].Index
		})
	}
	links, err := hostnet.RetryDump(func() ([]netlink.Link, error) { return hostnet.LinksOf(c.NS, relevant) })
	if err != nil {
		return inspection{}, err
	}
	return inspection{
		links:      links,
		discovered: discoveredInterfaces(c, r, links),
		announced:  ownInterfaces(c.Handle, r, links),
	}, nil
}

// leadsToNode reports whether the peer or parent of a link is in the node's namespace.
func leadsToNode(c *hostnet.Container, l netlink.Link) bool {
	return c.NodeID >= 0 && l.Attrs().NetNsID == c.NodeID
}

// discoveredInterfaces describes the links that lead to the node and that no ADD announced.
func discoveredInterfaces(c *hostnet.Container, r store.Workload, links []netlink.Link) (out []store.Interface) {
	for _, l := range links {
		a := l.Attrs()
		announces := func(i store.Interface) bool { return !i.Found && matchesLink(i, l) }
		if !leadsToNode(c, l) || len(a.HardwareAddr) != 6 || slices.ContainsFunc(r.Interfaces, announces) {
			continue
		}
		host, index, err := hostnet.HostEnd(c.NS, l)
		if err != nil {
			continue
		}
		ifc := firewall.Interface{Name: a.Name, Host: host, HostIndex: index, MAC: a.HardwareAddr}
		if ifc.Addrs, err = hostnet.Addresses(c.Handle, l, nil); err != nil {
			continue // deleted meanwhile
		}
		stored := store.NewInterface(ifc, "")
		stored.Found = true
		out = append(out, stored)
	}
	return out
}

// matchesLink reports whether a link is this interface, whatever it is called now.
func matchesLink(i store.Interface, l netlink.Link) bool {
	a := l.Attrs()
	if i.HostIndex != 0 && l.Type() == "veth" {
		return a.ParentIndex == i.HostIndex
	}
	return a.Name == i.Name || (i.MAC != "" && a.HardwareAddr.String() == i.MAC)
}

// placeOf finds an interface among the links of its namespace, and its end on the host.
func placeOf(i store.Interface, previous tamper.Place, links []netlink.Link) tamper.Place {
	byIndex := func(l netlink.Link) bool { return previous.Index != 0 && l.Attrs().Index == previous.Index }
	byHostEnd := func(l netlink.Link) bool {
		return i.HostIndex != 0 && l.Type() == "veth" && l.Attrs().ParentIndex == i.HostIndex
	}
	byName := func(l netlink.Link) bool { return l.Attrs().Name == i.Name }
	for _, fits := range []func(netlink.Link) bool{byIndex, byHostEnd, byName} {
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
func HostEndGone(i store.Interface) bool {
	return placeOf(i, tamper.Place{}, nil).Absent // without links, placeOf looks only at the host
}

// UsesHostEnd reports whether a workload has the host interface.
func (dp *Manager) UsesHostEnd(ifindex int) bool { return dp.workloadByIfindex(ifindex) != nil }

// RedirectChanged reconciles the workload of a host interface whose traffic control changed.
func (dp *Manager) RedirectChanged(ifindex int) {
	if w := dp.workloadByIfindex(ifindex); w != nil {
		w.schedule("traffic control")
		// Its identity changes too. That reads the redirects, whose lock the caller holds.
		dp.Go(func() { dp.Update(w, "traffic control", func(*store.Workload) bool { return true }) })
	}
}
