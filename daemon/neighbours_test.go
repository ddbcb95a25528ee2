package daemon

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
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

// neighbourhood is a cluster in which each node has one isolated workload, and hosts on the network between the nodes.
type neighbourhood struct {
	*clusterLab
	daemons  []*process
	subjects []*pod // by node; the resolver of subjects[i] is hosts[i]
	outside  *pod
	hosts    []netip.Addr
}

// TestNeighboursChangeNoVerdict adds, moves and removes unrelated workloads with random resolvers, gateways, networks
// and host ports. The verdicts of the other workloads must stay the same, for packets and in explain on every node.
func TestNeighboursChangeNoVerdict(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	h := newNeighbourhood(t)
	h.verify("at first")
	running := map[string]*pod{}
	for step := range 8 {
		name := fmt.Sprintf("neighbour-%d", random.IntN(4))
		what := "added"
		if old := running[name]; old != nil {
			h.remove(old)
			delete(running, name)
			what = []string{"moved", "removed"}[random.IntN(2)]
		}
		if what != "removed" {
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
		h.hosts = append(h.hosts, h.addr(50+i))
		addrIn(t, lan, "br0", h.hosts[i].String()+"/24")
	}
	for i, n := range h.nodes {
		n.must(lan.RouteAdd(&netlink.Route{Dst: network(netip.PrefixFrom(n.v4(0), 24)), Gw: h.addr(i).AsSlice()}))
		// Otherwise the bridge takes the lowest MAC of its ports, and a new neighbour outdates the ARP entries of the others.
		n.in(n.name, "ip", "link", "set", "br0", "address", "02:00:00:00:00:01")
		subject := n.routed(fmt.Sprintf("subject-%d", i))
		request := subject.request("ADD")
		request.Resolvers = []string{h.hosts[i].String()}
		h.daemons = append(h.daemons, h.start(i))
		h.daemons[i].cni(request)
		h.subjects = append(h.subjects, subject)
	}
	for _, p := range append(h.subjects, h.outside) {
		for _, port := range []int{53, 853, 8080} {
			p.serve(port)
		}
	}
	for i, d := range h.daemons {
		d.knows(h.subjects[1-i].name)
		d.apply("enforce", api.File{Name: "subject.yaml", Data: subjectPolicy})
	}
	return h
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

// verify checks all connections between the subjects and the outside hosts.
func (h *neighbourhood) verify(when string) {
	for i, subject := range h.subjects {
		h.daemons[i].cni(subject.request("CHECK")) // it waits for pending changes of the rules
		name := "shop/" + subject.name
		for k, host := range h.hosts {
			for _, port := range []int{53, 853, 8080} {
				h.want(when, name, host.String(), port, subject.reaches(host, port), k == i && port != 8080)
				h.want(when, host.String(), name, port, h.callFrom(host, subject, port), port == 853)
			}
		}
	}
	if h.t.Failed() {
		h.t.FailNow()
	}
}

func (h *neighbourhood) callFrom(host netip.Addr, to *pod, port int) error {
	return in(h.lan, func() error {
		c, err := tcptest.Dial(netip.AddrPortFrom(to.v4, uint16(port)).String(), &net.TCPAddr{IP: host.AsSlice()})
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
