//go:build !race

package daemon

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/tcptest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// subjectPolicy isolates a workload, except for two ports to and from the networks that depend on its setup.
const subjectPolicy = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: subject, namespace: shop},
  spec: {podSelector: {matchLabels: {app: subject}}, policyTypes: [Ingress, Egress],
    egress: [{to: [{network: dns}], ports: [{port: 853}]}, {to: [{network: node}], ports: [{port: 8080}]}],
    ingress: [{from: [{network: world}], ports: [{port: 853}]}]}}`

// gatewayPolicy lets a workload send from the addresses of outside hosts.
const gatewayPolicy = `{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy,
  metadata: {name: gateway, annotations: {bulkhead.dev/source-addresses: world}},
  spec: {namespaceSelector: {}, podSelector: {matchLabels: {app: gateway}}, ingress: [{}]}}`

// Host numbers on the network between the nodes.
const (
	firstHost    = 50
	behindRouter = 60  // a host that the gateway forwards for
	firstMacvlan = 100 // one for each step
)

const neighbourSteps = 8

// neighbourhood is a cluster in which each node has one isolated workload, and hosts on the network between the nodes.
type neighbourhood struct {
	*clusterLab
	daemons  []*process
	subjects []*pod // by node; the resolver of subjects[i] is hosts[i]
	outside  *pod
	hosts    []netip.Addr
	unknown  []*pod // by node; it has an address in the node's podCIDR, but no daemon knows it
	gateway  *pod   // on the first node
}

// TestNeighboursChangeNoVerdict adds, moves and removes unrelated workloads with random resolvers, gateways, networks,
// host ports and macvlan addresses. The verdicts of the other workloads must stay the same, for packets and in explain on
// every node.
func TestNeighboursChangeNoVerdict(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	h := newNeighbourhood(t)
	h.verify("at first")
	running := map[string]*pod{}
	for step := range neighbourSteps {
		name := fmt.Sprintf("neighbour-%d", random.IntN(4))
		what := "added"
		if old := running[name]; old != nil {
			h.remove(old)
			delete(running, name)
			what = []string{"moved", "removed"}[random.IntN(2)]
		}
		switch {
		case what == "removed":
		case step == 0 || random.IntN(4) == 0:
			running[name] = h.addMacvlanNeighbour(name, random.IntN(len(h.nodes)), h.addr(firstMacvlan+step))
		default:
			running[name] = h.addNeighbour(name, random)
		}
		h.verify(fmt.Sprintf("step %d, %s %s", step, name, what))
	}
	for _, d := range h.daemons {
		for _, e := range d.edges() {
			if e.Client == "dns" || e.Client == "node" {
				t.Errorf("an outside host is named %s as a client of %s", e.Client, e.Server)
			}
		}
	}
}

func newNeighbourhood(t *testing.T) *neighbourhood {
	h := &neighbourhood{clusterLab: newClusterLab(t, 2)}
	h.lines = "onDeny: Reject\n" // so that a denial takes no timeout
	h.outside = &pod{n: h.nodes[0], ns: h.lan, name: "outside"}
	lan := h.outside.handle()
	defer lan.Close()
	for i := range 4 {
		h.hosts = append(h.hosts, h.addr(firstHost+i))
		addrIn(t, lan, "br0", h.hosts[i].String()+"/24")
	}
	for i, n := range h.nodes {
		n.must(lan.RouteAdd(&netlink.Route{Dst: network(netip.PrefixFrom(n.v4(0), 24)), Gw: h.addr(i).AsSlice()}))
		// Otherwise the bridge takes the lowest MAC of its ports, and a new neighbour outdates the ARP entries of the others.
		n.in(n.name, "ip", "link", "set", "br0", "address", "02:00:00:00:00:01")
		subject := n.routed(fmt.Sprintf("subject-%d", i))
		request := subject.request("ADD")
		request.Resolvers = []string{h.hosts[i].String()}
		h.unknown = append(h.unknown, n.routed("unknown"))
		h.writeNodeObjects(n)
		h.daemons = append(h.daemons, h.start(i))
		h.daemons[i].cni(request)
		h.subjects = append(h.subjects, subject)
	}
	for _, p := range append(h.subjects, h.outside) {
		for _, port := range []int{53, 853, 8080} {
			p.serve(port)
		}
	}
	h.addGateway()
	for i, d := range h.daemons {
		d.knows(h.subjects[1-i].name)
		d.apply("enforce", api.File{Name: "subject.yaml", Data: subjectPolicy}, api.File{Name: "gateway.yaml", Data: gatewayPolicy})
	}
	return h
}

// writeNodeObjects puts all nodes with their podCIDRs in the inventory of one.
func (h *neighbourhood) writeNodeObjects(n *node) {
	var text []byte
	for _, o := range h.nodes {
		text = fmt.Appendf(text, "---\n{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {podCIDR: %s/24}}\n", o.name, o.v4(0))
	}
	dir := filepath.Join(n.dir, "inventory")
	n.must(os.MkdirAll(dir, 0o755))
	n.must(os.WriteFile(filepath.Join(dir, "nodes.yaml"), text, 0o644))
}

// addGateway starts a workload that can call its node from the address of an outside host, and from those that macvlan
// neighbours get.
func (h *neighbourhood) addGateway() {
	n := h.nodes[0]
	h.gateway = n.routed("gateway-1")
	h.gateway.sh("sysctl -qw net.ipv4.conf.all.arp_announce=2")
	sources := []netip.Addr{h.addr(behindRouter)}
	for step := range neighbourSteps {
		sources = append(sources, h.addr(firstMacvlan+step))
	}
	inside := h.gateway.handle()
	defer inside.Close()
	for _, a := range sources {
		addrIn(h.t, inside, "lo", a.String()+"/32")
		n.must(n.nl.RouteAdd(&netlink.Route{Dst: network(netip.PrefixFrom(a, 32)), Gw: h.gateway.v4.AsSlice()}))
	}
	n.asPod().serve(9090)
	h.daemons[0].add(h.gateway)
}

// forward calls the gateway's node from a foreign address, once the gateway's pending rules are active.
func (h *neighbourhood) forward(source netip.Addr) error {
	h.daemons[0].cni(h.gateway.request("CHECK"))
	return callFrom(h.gateway, source, netip.AddrPortFrom(h.nodes[0].v4(1), 9090))
}

// addMacvlanNeighbour starts a workload on the network between the nodes. The gateway must lose its address.
func (h *neighbourhood) addMacvlanNeighbour(name string, at int, a netip.Addr) *pod {
	n := h.nodes[at]
	p := n.pod(name)
	p.sh("ip link delete eth0")
	n.in(n.name, "ip", "link", "add", "link", "lan0", "name", "macvlan0", "netns", p.nsName, "type", "macvlan")
	p.sh(fmt.Sprintf("ip link set macvlan0 name eth0 && ip addr add %s/24 dev eth0 && ip link set eth0 up", a))
	request := p.request("ADD")
	request.Interfaces = []api.CNIInterface{{Name: "eth0", Addrs: []string{a.String() + "/24"}, Gateways: []string{h.hosts[0].String()}}}
	h.daemons[at].cni(request)
	h.daemons[1-at].awaitWorkload(p, true)
	if h.forward(a) == nil {
		h.t.Errorf("the gateway sends from the address of %s", name)
	}
	return p
}

// addNeighbour starts a workload on a random node, and waits until the other node knows it.
func (h *neighbourhood) addNeighbour(name string, random *rand.Rand) *pod {
	at := random.IntN(len(h.nodes))
	p := h.nodes[at].routed(name)
	host := func() string { return h.hosts[random.IntN(len(h.hosts))].String() }
	request := p.request("ADD")
	request.Network = fmt.Sprintf("network-%d", random.IntN(3))
	request.Resolvers = []string{host(), host()}
	request.Interfaces[0].Gateways = []string{host()}
	if random.IntN(3) == 0 {
		request = p.dockerRequest(fmt.Sprintf(`"80/tcp":[{"HostPort":"%d"}]`, []int{53, 853, 8080}[random.IntN(3)]))
	}
	h.daemons[at].cni(request)
	h.daemons[1-at].awaitWorkload(p, true)
	return p
}

func (h *neighbourhood) remove(p *pod) {
	at := slices.Index(h.nodes, p.n)
	request := p.request("DEL")
	request.IfName = ""
	h.daemons[at].cni(request)
	h.daemons[1-at].awaitWorkload(p, false)
}

// awaitWorkload waits until a pod of another node is known or forgotten. The private addresses of Docker are never known.
func (p *process) awaitWorkload(of *pod, known bool) {
	eventually(p.n.t, "news of "+of.name, func() error {
		if _, err := p.workload(of.n.name + "/" + of.id); (err == nil) != known {
			return fmt.Errorf("known: %v", !known)
		}
		return nil
	})
}

// verify checks all connections between the subjects and the other hosts, and that the gateway forwards.
func (h *neighbourhood) verify(when string) {
	if err := h.forward(h.addr(behindRouter)); err != nil {
		h.t.Errorf("%s: the gateway does not forward: %v", when, err)
	}
	for i, subject := range h.subjects {
		h.daemons[i].cni(subject.request("CHECK")) // it waits for pending changes of the rules
		name := "shop/" + subject.name
		for k, host := range h.hosts {
			for _, port := range []int{53, 853, 8080} {
				h.want(when, name, host.String(), port, subject.reaches(host, port), k == i && port != 8080)
				h.want(when, host.String(), name, port, callFrom(h.outside, host, netip.AddrPortFrom(subject.v4, uint16(port))), port == 853)
			}
		}
		for _, p := range h.unknown {
			h.want(when, p.v4.String(), name, 853, p.reaches(subject.v4, 853), false)
		}
	}
	if h.t.Failed() {
		h.t.FailNow()
	}
}

func callFrom(p *pod, source netip.Addr, to netip.AddrPort) error {
	return in(p.ns, func() error {
		c, err := tcptest.Dial(to.String(), &net.TCPAddr{IP: source.AsSlice()})
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// want compares the result of a real connection, and the answer of each node, with the expected verdict.
func (h *neighbourhood) want(when, client, server string, port int, result error, allowed bool) {
	what := fmt.Sprintf("%s: %s to %s port %d", when, client, server, port)
	if (result == nil) != allowed {
		h.t.Errorf("%s: packets: %v, want allowed: %v", what, result, allowed)
	}
	for i, d := range h.daemons {
		x, err := d.client.Explain(ctx, api.ExplainRequest{Client: client, Server: server, Protocol: "TCP", Port: uint16(port)})
		if err != nil || (x.Policy == "allow") != allowed {
			h.t.Errorf("%s: explain on node %d: %s, %v, want allowed: %v", what, i, x.Policy, err, allowed)
		}
	}
}
