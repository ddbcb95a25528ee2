package probe

import (
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
)

// kind groups the paths that have the same expectations and remedies.
type kind int

const (
	direct     kind = iota // a pod's address
	clusterIP              // a Service's address
	translated             // a load balancer's address, or a node port or host port of the client's node
	otherNode              // such a port of another node
	large                  // more than fits into one packet
	firstPacket
	hairpin // always passes, like the following
	dns
	kubelet
)

const (
	largeStream   = 200_000
	largeDatagram = 4_000
)

// path is one way from a client to the server.
type path struct {
	name   string
	kind   kind
	client string // the pod that calls; empty: a new one
	call   call
	// from, to and port are the arguments for explain. A call to another node has the verdict of its pods, because the
	// probe's policies treat nodes like its pods.
	from, to string
	port     uint16
}

// paths lists the paths that the deployment offers.
func (d *deployment) paths() (out []path) {
	server := d.namespace + "/" + serverPod
	add := func(name string, k kind, client, protocol string, to netip.AddrPort, size int) {
		p := path{name: name + ", " + protocol, kind: k, client: client, call: call{protocol, to.String(), size}, from: d.namespace + "/" + client, to: server, port: echoPort}
		if to.Addr().Is6() {
			p.name += " over IPv6"
		}
		if k == clusterIP || k == translated {
			p.to, p.port = to.Addr().String(), to.Port()
		}
		out = append(out, p)
	}
	both := func(name string, k kind, client string, to []netip.Addr, port int32) {
		for _, a := range to {
			add(name, k, client, "TCP", netip.AddrPortFrom(a, uint16(port)), 1)
			add(name, k, client, "UDP", netip.AddrPortFrom(a, uint16(port)), 1)
		}
	}
	home := d.nodes[0]
	for i, node := range d.nodes {
		client := clientPod(i)
		from := node.name + " → "
		both(from+"pod address", direct, client, d.serverAddrs, echoPort)
		both(from+"cluster IP", clusterIP, client, d.clusterIPs, echoPort)
		atHome := otherNode
		if i == 0 {
			atHome = translated
		}
		for _, policy := range trafficPolicies {
			both(fmt.Sprintf("%sload balancer (%s)", from, policy), translated, client, d.balancers[policy], echoPort)
			if port := d.nodePorts[policy]; port != 0 {
				both(fmt.Sprintf("%snode port (%s) on %s", from, policy, home.name), atHome, client, home.addrs, port)
			}
		}
		if port := d.nodePorts[corev1.ServiceExternalTrafficPolicyCluster]; port != 0 && i > 0 {
			both(fmt.Sprintf("%snode port (Cluster) on %s", from, node.name), translated, client, node.addrs, port)
		}
		if d.hostPort != 0 {
			both(from+"host port on "+home.name, atHome, client, home.addrs, d.hostPort)
		}
	}
	last := len(d.nodes) - 1
	client := clientPod(last)
	from := d.nodes[last].name + " → "
	for _, a := range d.serverAddrs {
		add(from+"large transfer", large, client, "TCP", netip.AddrPortFrom(a, echoPort), largeStream)
		add(from+"fragments", large, client, "UDP", netip.AddrPortFrom(a, echoPort), largeDatagram)
	}
	add(from+"first packet of a new pod", firstPacket, client, "UDP", netip.AddrPortFrom(d.serverAddrs[0], echoPort), 1)
	out[len(out)-1].client = ""
	both("pod → itself by its Service", hairpin, serverPod, d.clusterIPs, echoPort)
	return append(out,
		path{name: from + "DNS", kind: dns, client: client, call: call{Protocol: "DNS", Address: "kubernetes.default.svc"}, from: d.namespace + "/" + client, to: "dns", port: 53},
		path{name: "kubelet → readiness probe", kind: kubelet, client: serverPod, call: call{Protocol: "TCP", Address: fmt.Sprint("127.0.0.1:", awaitPort)}, from: "node", to: server, port: kubeletPort},
	)
}

// phase is a state of the namespace's mode and policies.
type phase struct {
	name            string
	mode            string
	ingress, egress bool // whether the server's and the clients' policies allow the calls
}

var (
	control = phase{"control", "learn", true, true}
	phases  = []phase{control, {"allowed", "enforce", true, true}, {"ingress-denied", "enforce", false, true}, {"egress-denied", "enforce", true, false}}
)

// runs reports whether a path is tried in a phase. A call to another node's port is, at egress, a call to that node.
// Denying it would raise an alert about something outside of the probe's namespace.
func (p *path) runs(in phase) bool { return in.egress || p.kind != otherNode }

// passes reports whether the probe's policies let a path pass in a phase.
func (p *path) passes(in phase) bool { return in.ingress && in.egress || p.kind >= hairpin }
