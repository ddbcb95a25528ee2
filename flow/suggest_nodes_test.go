package flow

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Rules for nodes and the API server still apply after nodes are replaced.
func TestNodePeers(t *testing.T) {
	h := newShopTraffic()
	layout := func(control, worker string) {
		node := func(addr, labels string) identity.NodeInfo {
			return identity.NodeInfo{Labels: labelsOf(labels), Addrs: []netip.Addr{netip.MustParseAddr(addr)}}
		}
		h.ix.SetNodes(map[string]identity.NodeInfo{control: node(control, controlPlaneLabel), worker: node(worker, "")})
		h.ix.SetServices([]identity.KubeService{{Namespace: "default", Name: "kubernetes", Addrs: []netip.Addr{netip.MustParseAddr("10.96.0.1")},
			Ports:     []identity.ServicePort{{Protocol: identity.TCP, Port: 443}},
			Endpoints: []identity.Endpoint{{Addr: netip.MustParseAddr(control), Protocol: identity.TCP, Port: 6443}}}})
		h.view = h.ix.View()
	}
	layout("172.16.0.1", "172.16.0.2")
	h.owned(10, "", "operator", "app=operator")
	h.tcp(10, "10.96.0.1", 443)
	h.log[0].backends = nil
	h.call("172.16.0.1", podAddr(10), identity.TCP, 9443)
	h.call("172.16.0.2", podAddr(10), identity.TCP, 8080)
	edges := replay(t, h.log, Limits{}).Edges()
	allowed(t, parse(t, generate(t, edges, h.view, Options{Format: Kubernetes})), h.view, h.log)
	text := generate(t, edges, h.view, Options{})
	layout("172.16.0.3", "172.16.0.4")
	for _, c := range []struct {
		client, server string
		port           uint16
		want           policy.Verdict
	}{
		{podAddr(10), "10.96.0.1", 443, policy.Allow}, {podAddr(10), "172.16.0.4", 6443, policy.Deny},
		{"172.16.0.3", podAddr(10), 9443, policy.Allow}, {"172.16.0.4", podAddr(10), 9443, policy.Deny},
		{"172.16.0.4", podAddr(10), 8080, policy.Allow}, {"172.16.0.2", podAddr(10), 8080, policy.Deny},
	} {
		conn := policy.Connection{Client: h.view.Peer(netip.MustParseAddr(c.client)), Server: h.view.Peer(netip.MustParseAddr(c.server)), Protocol: identity.TCP, Port: c.port}
		if got := parse(t, text).Evaluate(h.view, conn).Verdict; got != c.want {
			t.Errorf("%+v: %s under\n%s", c, got, text)
		}
	}
}

func TestBaselineKnowsNewNodes(t *testing.T) {
	db := End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "db"}}
	from := func(network string) Sighting {
		return Sighting{Key: Key{Client: End{Kind: identity.Network, Name: network}, Server: db, Protocol: identity.TCP, Port: 80}}
	}
	b := NewBaseline(Limits{})
	b.Learn(from("node:old"), morning)
	b.Lock(db.Service, morning)
	for network, want := range map[string]bool{"node:new": true, "office": false} {
		if _, known := b.Knows(from(network)); known != want {
			t.Errorf("%s: known %v, want %v", network, known, want)
		}
	}
}

func TestPortlessProtocol(t *testing.T) {
	const vrrp = 112
	h := newShopTraffic()
	h.owned(10, "", "lb", "app=lb")
	h.owned(11, "", "lb", "app=lb")
	h.call(podAddr(10), podAddr(11), vrrp, 0)
	h.tcp(10, podAddr(11), 80)
	allowed(t, parse(t, generate(t, replay(t, h.log, Limits{}).Edges(), h.view, Options{})), h.view, h.log)
}

// TestOwnNodeCallsNodePort verifies that such a call is allowed from every node, unlike a probe.
func TestOwnNodeCallsNodePort(t *testing.T) {
	const otherNode, question = "172.16.0.2", "published:shop/web:TCP/8080"
	for name, tt := range map[string]struct {
		probe, localTraffic bool
		answer              string
		asked, allowed      bool
	}{
		"probe":         {probe: true},
		"undecided":     {asked: true, allowed: true},
		"outside":       {answer: "outside", asked: true, allowed: true},
		"nobody":        {answer: "nobody", asked: true},
		"local traffic": {localTraffic: true, allowed: true},
	} {
		h := newShopTraffic()
		h.ix.SetNodeInfo("node-b", &identity.NodeInfo{Addrs: []netip.Addr{netip.MustParseAddr(otherNode)}})
		h.ix.SetServices([]identity.KubeService{{
			Namespace: "shop", Name: "web", Selector: labelsOf("app=web"), Addrs: []netip.Addr{netip.MustParseAddr("10.96.0.8")},
			Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80, Target: 8080, NodePort: 30080}}, LocalTraffic: tt.localTraffic,
		}})
		h.pod("shop/web-1", "app=web", podAddr(10))
		h.call(nodeAddr, podAddr(10), identity.TCP, 8080)
		h.log[0].record.Masqueraded = !tt.probe
		p := h.propose(t, Options{Answers: map[string]string{question: tt.answer}})
		c := policy.Connection{Protocol: identity.TCP, Port: 8080}
		c.Client = h.view.Peer(netip.MustParseAddr(otherNode))
		c.Server = h.view.Peer(netip.MustParseAddr(podAddr(10)))
		asked := len(p.Questions) == 1 && p.Questions[0].ID == question && p.Questions[0].Required
		if allowed := parse(t, p.YAML).Evaluate(h.view, c).Verdict == policy.Allow; asked != tt.asked || allowed != tt.allowed {
			t.Errorf("%s: asked %v, allowed from another node %v:\n%s", name, asked, allowed, p.YAML)
		}
	}
}

// TestOwnNodeCallsClusterIP verifies that such a call still passes when the pod runs on another node.
func TestOwnNodeCallsClusterIP(t *testing.T) {
	const otherNode = "172.16.0.2"
	for name, tt := range map[string]struct{ probe, internalLocal, allowed bool }{
		"through the Service": {allowed: true},
		"probe":               {probe: true},
		"only local backends": {internalLocal: true},
	} {
		h := newShopTraffic()
		h.ix.SetNodeInfo("node-b", &identity.NodeInfo{Addrs: []netip.Addr{netip.MustParseAddr(otherNode)}})
		h.ix.SetServices([]identity.KubeService{{
			Namespace: "shop", Name: "web", Selector: labelsOf("app=web"), Addrs: []netip.Addr{netip.MustParseAddr("10.96.0.8")},
			Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80, Target: 8080}}, InternalLocal: tt.internalLocal,
		}})
		h.pod("shop/web-1", "app=web", podAddr(10))
		h.call(nodeAddr, podAddr(10), identity.TCP, 8080)
		h.log[0].record.Masqueraded = !tt.probe
		p := h.propose(t, Options{})
		c := policy.Connection{Protocol: identity.TCP, Port: 8080}
		c.Client = h.view.Peer(netip.MustParseAddr(otherNode))
		c.Server = h.view.Peer(netip.MustParseAddr(podAddr(10)))
		if allowed := parse(t, p.YAML).Evaluate(h.view, c).Verdict == policy.Allow; len(p.Questions) > 0 || allowed != tt.allowed {
			t.Errorf("%s: %d questions, allowed from another node %v:\n%s", name, len(p.Questions), allowed, p.YAML)
		}
	}
}

// TestClientNextToAnotherWorkload verifies that a container on the LAN does not suppress the question about LAN clients.
func TestClientNextToAnotherWorkload(t *testing.T) {
	h := newShopTraffic()
	h.pod("shop/web-1", "app=web", podAddr(10))
	h.pod("other/macvlan-1", "app=macvlan", "192.168.1.53")
	h.call("192.168.1.7", podAddr(10), identity.TCP, 8080)
	if p := h.propose(t, Options{}); len(p.Questions) != 1 {
		t.Errorf("questions: %+v", p.Questions)
	}
}
