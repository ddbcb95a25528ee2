package story

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"
)

// A networkOption changes the default network: a routed veth for each container, with a guard, and IPv4.
type networkOption struct {
	name        string
	chance      float64
	excludes    string // an earlier option
	clusterOnly bool   // only Kubernetes has it
	podsOnly    bool   // Compose lacks it
	// wire runs when a container's veth exists, before Bulkhead is called. A datapath attaches its programs here.
	wire func(w *world, p *pod)
}

var networkOptions = []networkOption{
	{name: "dual-stack", chance: 0.3},
	{name: "ipv6", chance: 0.15, excludes: "dual-stack"},
	{name: "user-namespace", chance: 0.25},
	{name: "unguarded", chance: 0.3, wire: func(_ *world, p *pod) {
		// A program on the host's end of the veth, as Cilium's, could redirect packets around a guard.
		p.host.run("tc -batch -", "qdisc add dev "+p.veth+" clsact", "filter add dev "+p.veth+" ingress bpf bytecode '1,6 0 0 0'")
	}},
	{name: "bpf-packet", chance: 0.15, wire: wireBPF(bpfpath.Packet)},
	{name: "bpf-socket", chance: 0.15, excludes: "bpf-packet", wire: wireBPF(bpfpath.Socket)},
	{name: "nri", chance: 0.3, podsOnly: true},        // the chain lacks the plugin
	{name: "holder", chance: 0.6},                     // it keeps the tables and queues while the daemon is down
	{name: "lossy", chance: 0.5},                      // two hosts lose a fifth of the datagrams of their gossip
	{name: "managed", chance: 0.5, clusterOnly: true}, // see managed.go
}

// A family has the addresses of one IP version. The formats take the number of a host, and then that of a pod.
type family struct {
	bits                 int
	everything           string
	link, pods, podRange string // link: between the hosts and the outside
	linkBits             int
	router, dnsService   string // resolvers
	services             string // the other cluster IPs
	office, officeRange  string // an outside client and server
	stranger             string // another
	strangerRange        string // only a list of bogons has it
	named, namedRange    string // the hosts that have DNS names
}

var (
	ipv4 = family{
		bits: 32, everything: "0.0.0.0/0", link: "192.168.50.%d", linkBits: 24, pods: "10.100.%d.%d", podRange: "10.100.%d.0/24",
		router: "192.0.2.53", dnsService: "10.96.0.10", services: "10.96.1.%d", office: "198.51.100.20", officeRange: "198.51.100.16/28",
		stranger: "203.0.113.77", strangerRange: "203.0.113.0/24", named: "198.51.100.%d", namedRange: "198.51.100.128/25",
	}
	ipv6 = family{
		bits: 128, everything: "::/0", link: "fd00:50::%d", linkBits: 64, pods: "fd00:100:%d::%d", podRange: "fd00:100:%d::/64",
		router: "2001:db8:53::53", dnsService: "fd00:96::10", services: "fd00:96::1%03d", office: "2001:db8:16::20", officeRange: "2001:db8:16::/48",
		stranger: "2001:db8:77::77", strangerRange: "2001:db8:77::/48", named: "2001:db8:128::%d", namedRange: "2001:db8:128::/48",
	}
)

// outsideNumber is the outside's number on the link.
const outsideNumber = 100

func (w *world) has(option string) bool { return slices.Contains(w.network, option) }

// families returns the families of the network. DNS uses the first.
func (w *world) families() []family {
	switch {
	case w.has("ipv6"):
		return []family{ipv6}
	case w.has("dual-stack"):
		return []family{ipv4, ipv6}
	}
	return []family{ipv4}
}

// outsiders returns the outside addresses that have no name.
func (w *world) outsiders() (out []string) {
	for _, f := range w.families() {
		out = append(out, f.office, f.stranger)
	}
	return out
}

func (f family) gateway(h *host) string { return fmt.Sprintf(f.pods, h.number, 1) }

// wireOutside creates the link, and gives the outside its addresses.
func (w *world) wireOutside() {
	w.outside.sysctl("ipv6/ip_nonlocal_bind", "1")
	lines := []string{"link set lo up", "link add hub address 02:00:00:02:00:01 type bridge mcast_snooping 0", "link set hub up"}
	for _, f := range w.families() {
		lines = append(lines, fmt.Sprintf("addr add "+f.link+"/%d dev hub", outsideNumber, f.linkBits), "route add local "+f.namedRange+" dev lo")
		for _, a := range []string{f.router, f.office, f.stranger} {
			lines = append(lines, "addr add "+a+" dev lo")
		}
	}
	w.outside.ip(lines...)
}

// wireHost connects a host to the link.
func (w *world) wireHost(h *host) {
	h.sysctl("ipv4/ip_forward", "1")
	h.sysctl("ipv6/conf/all/forwarding", "1")

	outer := []string{fmt.Sprintf("link add %s type veth peer name up0 netns %d", h.name(), h.pid), "link set " + h.name() + " master hub up"}
	inner := []string{"link set lo up", "link set up0 up"}
	for _, f := range w.families() {
		inner = append(inner, fmt.Sprintf("addr add "+f.link+"/%d dev up0", h.number, f.linkBits),
			fmt.Sprintf("route add %s via "+f.link, f.everything, outsideNumber))
	}
	w.outside.ip(outer...)
	h.ip(inner...)

	if w.has("lossy") && len(w.hosts) > 1 {
		h.run("nft -f -", "table inet loss { chain in { type filter hook input priority 0; udp dport "+gossipPort+" numgen random mod 5 0 drop; }; }")
	}
}

// wirePod gives a pod its namespace and a routed veth. Neighbours are static, so that no first packet waits. They replace
// the entries that a stream to the former owner of the address may have caused by then.
func (w *world) wirePod(p *pod) {
	const hostMAC = "02:00:00:01:00:01"
	h := p.host
	p.space = newSpace(w.has("user-namespace"))
	outer := []string{
		fmt.Sprintf("link add %s address %s type veth peer name eth0 address %s netns %d", p.veth, hostMAC, p.mac, p.pid),
		"link set " + p.veth + " addrgenmode none", "link set " + p.veth + " up",
	}
	inner := []string{"link set lo up", "link set eth0 addrgenmode none", "link set eth0 up"}
	for i, f := range w.families() {
		gateway, addr := f.gateway(h), netip.PrefixFrom(p.addrs[i], f.bits)
		outer = append(outer, fmt.Sprintf("addr add %s dev %s", gateway, p.veth), fmt.Sprintf("route replace %s dev %s", addr, p.veth),
			fmt.Sprintf("neigh replace %s lladdr %s dev %s", addr.Addr(), p.mac, p.veth))
		inner = append(inner, fmt.Sprintf("addr add %s dev eth0", addr), fmt.Sprintf("route add %s via %s dev eth0 onlink", f.everything, gateway),
			fmt.Sprintf("neigh replace %s lladdr %s dev eth0", gateway, hostMAC))
	}
	h.ip(outer...)
	p.ip(inner...)

	for _, o := range networkOptions {
		if o.wire != nil && w.has(o.name) {
			o.wire(w, p)
		}
	}
}

// unwirePod removes the veth immediately. The kernel deletes the namespace later.
func unwirePod(p *pod) {
	p.host.ip("link del " + p.veth)
	p.close()
}
