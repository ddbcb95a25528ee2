package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

const serverPort = 8080

// The MAC addresses of the two ends of every veth. Static neighbor entries do not count against the machine's limit.
var (
	hostMAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	podMAC  = net.HardwareAddr{2, 0, 0, 0, 0, 2}
)

// pod is a network namespace behind a routed veth.
type pod struct {
	podSpec
	veth, netns string
	listener    net.Listener // nil until it is needed
}

// addPods starts pods of the home namespace, each of another service.
func (n *node) addPods(count int) {
	for range count {
		n.pods = append(n.pods, n.startPod(fmt.Sprint("app", len(n.pods)+1), len(n.pods)))
	}
}

// startPod creates a pod with the nth local address, as a container runtime would.
func (n *node) startPod(app string, slot int) *pod {
	p := n.newPod(app, slot)
	n.cluster.put(p.object())
	p.cni("ADD")
	return p
}

// newPod creates only the network of a pod.
func (n *node) newPod(app string, slot int) *pod {
	p := &pod{podSpec: podSpec{homeNamespace, app, nodeName, n.cluster.next(), offset(gateway, slot+1)}}
	p.veth = fmt.Sprint("veth", p.serial)
	p.netns = "/run/" + p.veth
	check(netns.Make(p.netns, nil))
	file := must(os.Open(p.netns))
	defer file.Close()
	check(netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: p.veth, HardwareAddr: hostMAC},
		PeerName: "eth0", PeerHardwareAddr: podMAC, PeerNamespace: netlink.NsFd(file.Fd())}))
	connect(p.veth, p.addr.AsSlice(), podMAC)
	p.inside(func() {
		check(netlink.LinkSetUp(must(netlink.LinkByName("lo"))))
		link := connect("eth0", net.ParseIP(gateway), hostMAC)
		check(netlink.AddrAdd(link, must(netlink.ParseAddr(p.addr.String()+"/32"))))
		check(netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: net.ParseIP(gateway)}))
	})
	return p
}

// connect brings a link up, with a route and a neighbor entry for the other end.
func connect(name string, other net.IP, mac net.HardwareAddr) netlink.Link {
	link := must(netlink.LinkByName(name))
	_ = os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/disable_ipv6", []byte("1"), 0) // fails without IPv6
	check(netlink.LinkSetUp(link))
	check(netlink.RouteReplace(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: netlink.NewIPNet(other), Scope: netlink.SCOPE_LINK}))
	check(netlink.NeighAdd(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: other, HardwareAddr: mac, State: netlink.NUD_PERMANENT}))
	return link
}

func (n *node) stopPod(p *pod) {
	p.cni("DEL")
	n.cluster.delete(p.object())
	check(unix.Unmount(p.netns, unix.MNT_DETACH))
	check(os.Remove(p.netns))
}

func (p *pod) inside(f func()) { check(netns.Enter(p.netns, func() error { f(); return nil })) }

func (p *pod) cni(command string) {
	cmd := exec.Command(program("bulkhead-cni"))
	cmd.Env = []string{"CNI_COMMAND=" + command, "CNI_CONTAINERID=" + p.veth, "CNI_NETNS=" + p.netns, "CNI_IFNAME=eth0", "CNI_PATH=" + program(""),
		fmt.Sprintf("CNI_ARGS=IgnoreUnknown=1;K8S_POD_NAMESPACE=%s;K8S_POD_NAME=%s;K8S_POD_UID=%s", p.namespace, p.name(), p.uid())}
	type fields = map[string]any
	cmd.Stdin = bytes.NewReader(must(json.Marshal(fields{"cniVersion": "1.0.0", "name": "scale", "type": "bulkhead-cni", "socket": apiSocket,
		"prevResult": fields{"cniVersion": "1.0.0",
			"interfaces": []fields{{"name": p.veth}, {"name": "eth0", "mac": podMAC.String(), "sandbox": p.netns}},
			"ips":        []fields{{"interface": 1, "address": p.addr.String() + "/32", "gateway": gateway}}}})))
	if output, err := cmd.CombinedOutput(); err != nil {
		log.Fatalf("%s of %s: %v: %s", command, p.name(), err, output)
	}
}

// listen starts a server that closes each connection. It runs until the case ends.
func (p *pod) listen() {
	if p.listener != nil {
		return
	}
	p.inside(func() { p.listener = must(net.Listen("tcp4", ":"+strconv.Itoa(serverPort))) })
	go func() {
		for {
			check(must(p.listener.Accept()).Close())
		}
	}()
}

// accepts reports whether a connection from a source address of the calling thread's namespace succeeds.
func (p *pod) accepts(source string) bool { return p.acceptsWithin(source, 500*time.Millisecond) }

func (p *pod) acceptsWithin(source string, timeout time.Duration) bool {
	p.listen()
	dialer := net.Dialer{Timeout: timeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	conn, err := dialer.Dial("tcp4", net.JoinHostPort(p.addr.String(), strconv.Itoa(serverPort)))
	return err == nil && conn.Close() == nil
}
