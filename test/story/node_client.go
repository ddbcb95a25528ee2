package story

import (
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// The node of a pod is a client too. The matrix has no cells for it, so its calls have steps of their own.

const (
	nodeEnd = "node"
	// nodeAlertDelay is above the time from a node's call to its alert.
	nodeAlertDelay = 3 * time.Second
)

// closeNode draws the two runs of protect that close the node of a project, between calls from the node.
func (g *generator) closeNode() []string {
	s := g.service()
	calls := func(port int) string { return "node-call " + s.id + " " + strconv.Itoa(port) }
	step := g.command(s.project, "protect --close-node --accept %s", risks) + g.out()
	return g.only(!g.team && !s.job, calls(dataPort), step, g.pick("traffic", g.command("", "allow node %s %d", g.spell(s.id, ""), dataPort)+g.out()),
		step, g.pick("traffic", "restart "+s.id, "restart-daemon kill"), calls(dataPort), calls(webPort))
}

// callFromNode calls the newest pod of a service from its node. Law 1 requires that explain agrees with the packets.
func (p *player) callFromNode(args []string) {
	x := parseCall(append([]string{nodeEnd}, args...))
	s := p.service(x.server)
	if s == nil || len(s.pods) == 0 || s.shares != nil || p.partitioned {
		return
	}

	want := p.explainOn(s.host, x).verdict().passes
	var probes []*probe
	for _, addr := range p.newest(s.id).addrs {
		probes = append(probes, &probe{call: x, from: s.host.space, to: netip.AddrPortFrom(addr, uint16(x.port)), expected: want == yes})
	}
	t := p.turn("node-call", func(t *turn) {
		sendProbes(probes)
		if p.witness != nil { // the next step of both releases must find the call's alert
			time.Sleep(nodeAlertDelay)
		}
		t.after = t.before
	})
	p.checkLaw(1, func(k *checker) {
		disagrees := slices.ContainsFunc(probes, func(p *probe) bool { return want.differs(answerOf(p.passed)) })
		k.require(t, "packets-from-node", !disagrees, "%v: explain says that it passes: %s, and the packets disagree", x, want)
	})
}
