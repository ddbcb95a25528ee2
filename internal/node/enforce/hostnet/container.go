package hostnet

import (
	"errors"
	"os"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Container is the open network namespace of a container.
type Container struct {
	*netlink.Handle
	NS     *os.File
	NodeID int // the ID that the node's namespace has in it; negative if no interface leads there
}

// OpenContainer opens the namespace at path, which must not be the node's. The caller closes it.
func OpenContainer(path string) (_ *Container, err error) {
	node, err := netns.Open(netns.OwnPath)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	c := &Container{}
	if c.NS, err = OpenNamespace(path); err != nil {
		return nil, err
	}
	if c.Handle, err = netlink.NewHandleAt(vnetns.NsHandle(c.NS.Fd()), unix.NETLINK_ROUTE); err != nil {
		return nil, errors.Join(err, c.NS.Close())
	}
	if c.NodeID, err = c.GetNetNsIdByFd(int(node.Fd())); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close releases the namespace.
func (c *Container) Close() {
	c.Handle.Close()
	_ = c.NS.Close()
}
