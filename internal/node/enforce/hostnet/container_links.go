package hostnet

import (
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// ErrNotHere indicates that a container belongs to another node.
var ErrNotHere = errors.New("no interface in its network namespace leads to this node")

// hostInterfaces describes the interfaces that the host created, as a CNI request would.
func (c *Container) hostInterfaces() (out []api.CNIInterface, err error) {
	links, _, err := c.linksFromHost()
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		ifc := api.CNIInterface{Name: l.Attrs().Name}
		if ifc.Gateways, err = gatewaysOf(c.Handle, l); err != nil {
			return nil, fmt.Errorf("routes of interface %s in %s: %w", ifc.Name, c.NS.Name(), err)
		}
		out = append(out, ifc)
	}
	return out, nil
}

// linksFromHost lists the interfaces that the host created. foreign names an active interface that was created inside,
// such as a tunnel or a bridge.
func (c *Container) linksFromHost() (links []netlink.Link, foreign string, err error) {
	links, err = RetryDump(func() ([]netlink.Link, error) {
		foreign = "" // an interrupted dump starts over
		return LinksOf(c.NS, func(l netlink.Link) bool {
			fromHost := madeByHost(l, c.NodeID)
			a := l.Attrs()
			active := a.Flags&net.FlagUp != 0 && a.Flags&net.FlagLoopback == 0
			if active && !fromHost {
				foreign = a.Name // noted here, because LinksOf keeps only the matching links
			}
			return fromHost
		})
	})
	return links, foreign, err
}

// madeByHost reports whether an interface is linked to the node, whose namespace ID is given, or is a moved device.
func madeByHost(l netlink.Link, node int) bool {
	a := l.Attrs()
	linkedToNode := node >= 0 && a.NetNsID == node
	movedDevice := l.Type() == "device" && a.Flags&net.FlagLoopback == 0
	return linkedToNode || movedDevice
}

// gatewaysOf returns the next hops of an interface's default routes.
func gatewaysOf(inside *netlink.Handle, l netlink.Link) ([]string, error) {
	routes, err := RetryDump(func() ([]netlink.Route, error) { return inside.RouteList(l, netlink.FAMILY_ALL) })
	var out []string
	for _, r := range routes {
		if r.Gw != nil && (r.Dst == nil || r.Dst.IP.IsUnspecified()) {
			out = append(out, r.Gw.String())
		}
	}
	return out, err
}

// LinksOf lists the matching links of a namespace. It reads them one by one, because root in the container can create
// any number.
func LinksOf(ns *os.File, fits func(netlink.Link) bool) (links []netlink.Link, err error) {
	s, err := nl.GetNetlinkSocketAt(vnetns.NsHandle(ns.Fd()), vnetns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	request.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: s}}
	request.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	var decodeErr error
	err = request.ExecuteIter(unix.NETLINK_ROUTE, unix.RTM_NEWLINK, func(m []byte) bool {
		l, err := netlink.LinkDeserialize(nil, m)
		if err != nil {
			decodeErr = err
		} else if fits(l) {
			links = append(links, l)
		}
		return err == nil
	})
	return links, errors.Join(err, decodeErr)
}

// ForeignInterface names an interface that was created inside a container, if there is one. Frames of other hosts may
// arrive through it. The guard drops frames without the container's own addresses, in every mode.
func ForeignInterface(path string) (string, error) {
	c, err := OpenContainer(path)
	if err != nil {
		return "", err
	}
	defer c.Close()
	links, foreign, err := c.linksFromHost()
	if err == nil && len(links) == 0 {
		err = ErrNotHere
	}
	return foreign, err
}
