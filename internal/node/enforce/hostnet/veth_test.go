package hostnet

import (
	"errors"
	"fmt"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestAddressesIncludeLinkLocalIPv4(t *testing.T) {
	inNamespaceOfLinks(t, 0, func(there *netlink.Handle) error {
		link := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "v4if0"}}
		four, _ := netlink.ParseAddr("169.254.172.2/22")
		six, _ := netlink.ParseAddr("fe80::2/64")
		if err := errors.Join(there.LinkAdd(link), there.AddrAdd(link, four), there.AddrAdd(link, six)); err != nil {
			return err
		}
		if got, err := Addresses(there, link, nil); err != nil || fmt.Sprint(got) != "[169.254.172.2]" {
			return fmt.Errorf("addresses %v, error %v", got, err)
		}
		return nil
	})
}
