package story

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// The network option managed imitates GKE and AKS. The API server is outside of the cluster, its address changes, and it
// calls the webhook of shop/web through an agent. The agent is a service without cells in the matrix. An outside client of
// shop/web stands for a load balancer, whose address changes too.
const (
	agentNamespace = "kube-system"
	agentName      = "konnectivity-agent"
	webhookService = "shop/web"
)

var managedEvents = []*action{
	{name: "move-api-server", weight: 3, take: (*player).moveAPIServer, draw: func(g *generator) []string {
		return g.only(g.isManaged(), "move-api-server", "move-balancer")
	}},
	{name: "move-balancer", take: (*player).moveBalancer},
}

func (w *world) isManaged() bool { return w.kubernetes && w.has("managed") }

// apiServerAddr returns the current address of the API server, as the cluster sees it.
func (w *world) apiServerAddr() string {
	if w.families()[0] == ipv6 {
		return fmt.Sprint("2001:db8:64::", 1+w.apiServerMoves)
	}
	return fmt.Sprint("192.0.2.", 101+w.apiServerMoves)
}

func (c *cluster) putAPIServerAddr() {
	c.api.put(object{
		"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
		"metadata":    object{"name": "kubernetes", "namespace": "default", "labels": object{"kubernetes.io/service-name": "kubernetes"}},
		"addressType": map[family]string{ipv4: "IPv4", ipv6: "IPv6"}[c.w.families()[0]],
		"ports":       []object{{"name": "https", "port": outsidePort, "protocol": "TCP"}},
		"endpoints":   []object{{"addresses": []string{c.w.apiServerAddr()}, "conditions": object{"ready": true}}},
	})
}

// registerWebhook creates a webhook that matches no request, so that nobody calls it during learning.
func (c *cluster) registerWebhook() {
	server := newService(webhookService, nil)
	c.api.put(object{
		"apiVersion": "v1", "kind": "Service", "metadata": object{"name": "webhook", "namespace": server.project},
		"spec": object{
			"clusterIP": fmt.Sprintf(c.w.families()[0].services, 250), "selector": object{"app": server.app},
			"ports": []object{{"port": outsidePort, "targetPort": webPort}},
		},
	})
	c.api.put(object{
		"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration", "metadata": object{"name": "shop"},
		"webhooks": []object{{
			"name": "check.shop.example", "sideEffects": "None", "admissionReviewVersions": []string{"v1"},
			"clientConfig": object{"service": object{"namespace": server.project, "name": "webhook"}},
		}},
	})
}

// startAgent starts the agent on the first node, unless it runs.
func (w *world) startAgent() {
	if !w.isManaged() || w.agent != nil && slices.Contains(w.hosts, w.agent.host) {
		return
	}
	if w.agent != nil { // it has ended with its node
		w.agent.pods[0].close()
		w.engine.(*cluster).api.remove(podObject(w.agent.pods[0]))
	}
	w.agent = newService(agentNamespace+"/"+agentName, nil)
	w.agent.host = w.hosts[0]
	must(w.startPod(w.agent))
}

// reachesWebhook reports whether the webhook's server admits a client.
func (w *world) reachesWebhook(client string) bool {
	server := w.service(webhookService)
	return w.explainOn(server.host, call{client, server.id, webPort}).verdict().passes == yes
}

func (w *world) hasWebhook() bool {
	return w.isManaged() && slices.Contains(w.running(), w.service(webhookService))
}

// webhookStaysReachable is the part of law 7 about the agent: a step of protect that keeps the API server's own address
// keeps its agent too. It uses real packets only if policy allows them, because others would teach.
func (k *checker) webhookStaysReachable(t *turn) {
	if !k.hasWebhook() {
		return
	}
	agent := k.agent.pods[0]
	reached, reaches := k.agentReached, k.reachesWebhook(agent.addrs[0].String())
	k.agentReached = reaches
	if t.verb != "protect" || !reached || t.command.has("--answer") || !k.reachesWebhook(k.apiServerAddr()) {
		return
	}
	k.require(t, "agent", reaches, "the API server may call the webhook, but its agent no longer may")

	if t.after.modes[webhookService] == "enforce" {
		x := call{k.agent.id, webhookService, webPort}
		sent := &probe{call: x, from: agent.space, to: netip.AddrPortFrom(k.newest(webhookService).addrs[0], webPort), expected: true}
		sendProbes([]*probe{sent})
		k.require(t, "agent-packets", sent.passed, "explain says that %v passes, and the packets disagree", x)
	}
}

// moveAPIServer gives the API server another address. Law 9 requires that its permissions follow.
func (p *player) moveAPIServer([]string) {
	if !p.hasWebhook() {
		return
	}
	reached := p.reachesWebhook(p.apiServerAddr())
	t := p.change("move-api-server", func(*turn) {
		p.apiServerMoves++
		p.engine.(*cluster).putAPIServerAddr()
	})
	p.checkLaw(9, func(k *checker) {
		follows := poll(patience/2, func() bool { return p.reachesWebhook(p.apiServerAddr()) == reached })
		k.require(t, "api-server-moves", follows, "the API server may call the webhook: %t at its former address, but not at the new one", reached)
	})
}

// moveBalancer gives the balancer an address that has never called. Law 9 requires that the answer "outside" admits it.
func (p *player) moveBalancer([]string) {
	if !p.hasWebhook() {
		return
	}
	visitor := call{p.zone.family.stranger, webhookService, webPort}
	p.balancer = cmp.Or(p.balancer, netip.MustParseAddr(visitor.client)).Next()
	t := p.change("move-balancer", func(*turn) { p.outside.ip(fmt.Sprint("addr add ", p.balancer, " dev lo")) })

	// A later policy or decision may have closed the port, or have opened it only to the visitor.
	if !p.openToOutside[visitor] || p.deferred[visitor] != yes || t.after.verdicts[visitor].allowed() != yes {
		p.note("  # the port is not open to the outside")
		return
	}
	p.checkLaw(9, func(k *checker) {
		x := call{p.balancer.String(), webhookService, webPort}
		k.require(t, "balancer-moves", p.explain(x).verdict().allowed() == yes, "the port is open to the outside, but %v is denied", x)
		if t.after.modes[webhookService] == "enforce" { // in other modes, the packets would teach
			k.require(t, "balancer-packets", p.send([]call{x}, matrix{verdicts: map[call]verdict{x: {passes: yes}}})[x],
				"explain says that %v passes, and the packets disagree", x)
		}
	})
}
