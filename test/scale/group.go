package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// blocklist denies egress from every pod to a group.
const blocklist = `apiVersion: bulkhead.dev/v1alpha1
kind: GlobalPolicy
metadata: {name: blocklist}
spec: {namespaceSelector: {}, isolate: false, egress: [{action: Deny, to: [{addressGroup: blocked}]}]}`

const (
	groupCIDRs = 50_000
	// The addresses of servers on the node. The group has the first.
	blockedServer, otherServer = "100.64.0.0", "203.0.113.1"
)

// groupFile returns the largest group, with prefix lengths from 24 to 32. Each version has ten other CIDRs.
func groupFile(version int) api.File {
	var text strings.Builder
	text.WriteString("apiVersion: bulkhead.dev/v1alpha1\nkind: AddressGroup\nmetadata: {name: blocked}\nspec:\n  cidrs:\n")
	first := binary.BigEndian.Uint32(net.ParseIP(blockedServer).To4())
	for i := range groupCIDRs {
		slot := i
		if i >= groupCIDRs-10 {
			slot += 10 * version
		}
		a, _ := netip.AddrFromSlice(binary.BigEndian.AppendUint32(nil, first+512*uint32(slot))) // not adjacent
		fmt.Fprintf(&text, "  - %s/%d\n", a, 24+i%9)
	}
	return api.File{Name: "group.yaml", Data: text.String()}
}

// measureGroup measures the largest blocklist on a full node.
func measureGroup() {
	const local = 110
	n := startNode(newCluster(500), "enforce")
	n.addPods(local)
	n.apply(prodNamespaces) // egress stays open, so that every CIDR matters
	apply := func(files ...api.File) {
		must(n.client.Apply(context.Background(), api.ApplyRequest{Wait: patience.String(), Files: files}))
	}
	title := fmt.Sprintf("egress Deny for an AddressGroup of %s CIDRs, %d local pods", thousands(groupCIDRs), local)
	addBefore := n.addCost()
	time.Sleep(time.Second) // until the kernel has freed the rules of those pods
	kernel := n.kernelMiB()
	resident := anonymousMiB(n.daemon)
	load := n.cost(func() { apply(groupFile(0), api.File{Name: "blocklist.yaml", Data: blocklist}) })
	row(title, "%.0f MiB of kernel memory, %.0f MiB more in the daemon, %.1f s of CPU",
		n.kernelMiB()-kernel, anonymousMiB(n.daemon)-resident, load.Seconds())
	n.verifyBlocklist()

	version := 0
	change := n.medianCost(func() { version++; apply(groupFile(version)) })
	unchanged := n.medianCost(func() { apply(groupFile(version)) })
	row("CPU to replace ten of its CIDRs", "%s; applying the same file again takes %s", ms(change), ms(unchanged))
	row("CPU for an ADD with that group", "%s, without it %s", ms(n.addCost()), ms(addBefore))
}

// verifyBlocklist checks with packets that the first and last local pod reach only the server outside the group.
func (n *node) verifyBlocklist() {
	lo := must(netlink.LinkByName("lo"))
	for _, server := range []string{blockedServer, otherServer} { // routes, because an address would belong to the node
		check(netlink.RouteAdd(localRoute(lo, server+"/32")))
	}
	listener := must(net.Listen("tcp4", ":0"))
	defer listener.Close()
	reaches := func(server string) bool {
		conn, err := net.DialTimeout("tcp4", fmt.Sprint(server, ":", listener.Addr().(*net.TCPAddr).Port), time.Second)
		return err == nil && conn.Close() == nil
	}
	for _, p := range []*pod{n.pods[0], n.pods[len(n.pods)-1]} {
		p.inside(func() {
			if reaches(blockedServer) || !reaches(otherServer) {
				check(fmt.Errorf("%s: the blocklist has the wrong effect", p.name()))
			}
		})
	}
	n.settle()
}
