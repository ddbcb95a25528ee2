package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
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

// groupCIDRList returns a group of some size, with prefix lengths from 24 to 32. Each version has ten other CIDRs.
func groupCIDRList(size, version int) []string {
	cidrs := make([]string, size)
	for i := range cidrs {
		slot := i
		if i >= size-10 {
			slot += 10 * version
		}
		cidrs[i] = fmt.Sprintf("%s/%d", offset(blockedServer, 512*slot), 24+i%9) // not adjacent
	}
	return cidrs
}

func groupFile(size, version int) api.File {
	const head = "apiVersion: bulkhead.dev/v1alpha1\nkind: AddressGroup\nmetadata: {name: blocked}\nspec:\n  cidrs:\n  - "
	return api.File{Name: "group.yaml", Data: head + strings.Join(groupCIDRList(size, version), "\n  - ") + "\n"}
}

// groupResource is an AddressGroup in the Kubernetes API.
type groupResource struct {
	APIVersion        string `json:"apiVersion"`
	Kind              string `json:"kind"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              map[string][]string `json:"spec"`
}

func groupObject(version int) object {
	return object{kind: policy.KindAddressGroup, build: func() livetest.Message {
		return &groupResource{
			APIVersion: policy.NativeVersion,
			Kind:       policy.KindAddressGroup,
			ObjectMeta: metav1.ObjectMeta{Name: "blocked"},
			Spec:       map[string][]string{"cidrs": groupCIDRList(groupCIDRs, version)},
		}
	}}
}

func (n *node) applyFiles(files ...api.File) {
	must(n.client.Apply(context.Background(), api.ApplyRequest{Wait: patience.String(), Files: files}))
}

// measureGroup measures the largest blocklist on a full node.
func measureGroup() {
	const local = 110
	c := newCluster(500)
	c.Refuse(policy.KindAddressGroup, 0)
	n := startNode(c, "enforce")
	n.addPods(local)
	n.apply(prodNamespaces) // egress stays open, so that every CIDR matters
	addServerRoutes()

	title := fmt.Sprintf("egress Deny for an AddressGroup of %s CIDRs, %d local pods", thousands(groupCIDRs), local)
	addBefore := n.addCost("without a group")
	time.Sleep(time.Second) // until the kernel has freed the rules of those pods
	kernel := n.kernelMiB()
	resident := anonymousMiB(n.daemon)
	load := n.cost(func() { n.applyFiles(groupFile(groupCIDRs, 0), api.File{Name: "blocklist.yaml", Data: blocklist}) })
	row(title, "%.0f MiB of kernel memory, %.0f MiB more in the daemon, %.1f s of CPU",
		n.kernelMiB()-kernel, anonymousMiB(n.daemon)-resident, load.Seconds())
	n.verifyBlocklist()

	change := n.meanCost("a group from a file", func() { n.applyFiles(groupFile(groupCIDRs, c.next()%100)) }, nil)
	row("CPU to replace ten of its CIDRs with `bulkhead apply`", "%s", ms(change))
	row("memory after seven such changes", "%.0f MiB more in the daemon", anonymousMiB(n.daemon)-resident)
	row("CPU for an ADD with that group", "%s, without it %s", ms(n.addCost("with a group")), ms(addBefore))
	row(fmt.Sprintf("time for a packet with that group, relative to one of %d CIDRs", state.LargeGroup), "%s", n.groupPacketRatio())

	must(n.client.Apply(context.Background(), api.ApplyRequest{Do: api.DoDelete, Files: []api.File{groupFile(10, 0)}}))
	n.cost(func() { c.put(groupObject(0)) })
	n.verifyBlocklist()
	change = n.meanCost("a group from the API", func() { c.put(groupObject(c.next() % 100)) }, nil)
	row("CPU to replace ten of its CIDRs in the Kubernetes API", "%s", ms(change))
}

// addServerRoutes makes the node answer for both servers. They are routes, because an address would belong to the node.
func addServerRoutes() {
	lo := must(netlink.LinkByName("lo"))
	for _, server := range []string{blockedServer, otherServer} {
		check(netlink.RouteAdd(localRoute(lo, server+"/32")))
	}
}

// groupPacketRatio alternates between the largest group and the smallest that the node shares. It returns the median
// ratio of their times for an allowed datagram, with its spread.
func (n *node) groupPacketRatio() string {
	const pairs = 9
	timeWith := func(size int) float64 {
		n.applyFiles(groupFile(size, 0))
		n.settle()
		return n.pods[0].sendTime().Seconds()
	}
	var ratios []float64
	for range pairs {
		small := timeWith(state.LargeGroup)
		ratios = append(ratios, timeWith(groupCIDRs)/small)
	}
	return fmt.Sprintf("%.2f (%.2f–%.2f)", median(ratios), slices.Min(ratios), slices.Max(ratios))
}

// sendTime returns the time to send a burst of datagrams to the server outside the group. The kernel delivers a
// datagram over a veth in the sender's context, so this includes the node's rules.
func (p *pod) sendTime() time.Duration {
	const burst, bursts = 1000, 51
	server := must(net.ListenPacket("udp4", ":0"))
	defer server.Close()
	var conn net.Conn
	p.inside(func() {
		conn = must(net.Dial("udp4", fmt.Sprint(otherServer, ":", server.LocalAddr().(*net.UDPAddr).Port)))
	})
	defer conn.Close()
	times := make([]time.Duration, bursts)
	for i := range times {
		start := time.Now()
		for range burst {
			must(conn.Write([]byte{0}))
		}
		times[i] = time.Since(start)
	}
	check(server.SetReadDeadline(time.Now().Add(time.Second)))
	_, _, err := server.ReadFrom(make([]byte, 1)) // the datagrams were not dropped
	check(err)
	return median(times)
}

// verifyBlocklist checks with packets that the first and last local pod reach only the server outside the group.
func (n *node) verifyBlocklist() {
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
