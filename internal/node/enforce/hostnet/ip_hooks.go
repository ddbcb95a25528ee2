package hostnet

import (
	"bytes"
	"errors"
	"os"

	"github.com/vishvananda/netlink"
)

// PassesIPHooks reports whether all IP packets of a host interface pass the node's netfilter hooks for IP. That is so
// if the node routes them, or bridges them with br_netfilter. An interface that is gone has no packets.
func PassesIPHooks(index int) bool {
	link, err := netlink.LinkByIndex(index)
	if err != nil {
		return errors.As(err, &netlink.LinkNotFoundError{})
	}
	if link.Attrs().MasterIndex == 0 {
		return true
	}
	master, err := netlink.LinkByIndex(link.Attrs().MasterIndex)
	return err == nil && master.Type() == "bridge" && filtersBridged("iptables") && filtersBridged("ip6tables")
}

func filtersBridged(family string) bool {
	value, _ := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-" + family) // missing without br_netfilter
	return bytes.HasPrefix(value, []byte("1"))
}
