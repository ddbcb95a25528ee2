package story

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"
)

// A pod that calls a node port arrives with the address of that node. The matrix has no cell for such a call, so it has a
// step of its own.

// meetNodePort makes such a call, and follows protect with the answer nobody. The call must still pass afterwards.
func (p *player) meetNodePort(args []string) {
	client, server, isDead := p.service(args[0]), p.service(args[1]), slices.Contains(args, "dead")
	runs := slices.Contains(p.running(), client) && slices.Contains(p.running(), server)
	if !runs || !server.entry.IsValid() || client.host.datapath != nil { // the BPF datapaths have no node ports
		return
	}
	if p.witness != nil { // the previous release blocks the call
		return
	}
	if isDead && (!p.plansAcrossOutage() || p.folder || client.host == server.host) {
		return
	}

	n, _ := parsePorts(args[2])
	entry := p.hosts[max(n-1, 0)%len(p.hosts)]
	x := call{client.id, server.id, webPort}
	passes := func() bool {
		addr := netip.MustParseAddr(fmt.Sprintf(p.zone.family.link, entry.number))
		attempt := &probe{call: x, from: p.newest(client.id).space, to: netip.AddrPortFrom(addr, server.entry.Port()), expected: true}
		sendProbes([]*probe{attempt})
		p.note("  # %v passes through %s: %t", x, entry.name(), attempt.passed)
		return attempt.passed
	}
	// An end that does not run on the entry node sees that node as its peer.
	entryName := "node:" + entry.name()
	isAtServer := func(e edge) bool {
		return p.isEdgeOf(x)(e) || e.Client == entryName && p.includes(e.Server, "", server.id)
	}
	isAtClient := func(e edge) bool {
		return p.isEdgeOf(x)(e) || e.Server == entryName && p.includes(e.Client, "", client.id)
	}
	makeCall := func() bool {
		if !passes() {
			return false
		}
		await("the call through "+entry.name(), func() (any, bool) {
			var graph struct{ Edges []edge }
			server.host.get("/v1/graph", &graph)
			return graph.Edges, slices.ContainsFunc(graph.Edges, isAtServer) && (isDead || slices.ContainsFunc(graph.Edges, isAtClient))
		})
		return true
	}

	var passed bool
	if isDead {
		passed = p.protectDuringOutage(client.host, server, makeCall)
	} else {
		p.turn("node-port", func(t *turn) { passed, t.after = makeCall(), t.before })
		p.finish([]string{server.project, "nobody"})
	}
	if !passed {
		return
	}

	t := p.turn("node-port", func(t *turn) { passed, t.after = passes(), t.before })
	p.checkLaw(7, func(k *checker) {
		k.require(t, "passes-node-port", passed, "%v passed through the node port of %s, and is blocked after the answer nobody", x, entry.name())
	})
}

// protectDuringOutage kills the daemon of a host and makes a call. If that passes, it runs protect with the answer nobody
// for the server's port, until that takes no step. It then starts the daemon again.
func (p *player) protectDuringOutage(h *host, server *service, makeCall func() bool) (passed bool) {
	p.terminal = h
	words := []string{"protect", "-n", server.project, "--accept", risks, "--yes", "--answer", fmt.Sprintf("published:%s:TCP/%d=nobody", server.id, webPort)}
	var enforced []string
	before := p.dryProtect()
	t := p.turn("node-port", func(t *turn) {
		t.rewrites = true // the matrix is unknown between the runs
		p.withoutDaemon(t, syscall.SIGKILL, func() {
			defer p.hideDaemon()()
			passed = makeCall()
			for round := 0; passed && round < maxRounds; round++ {
				c := p.executeNoted(words...)
				enforced = append(enforced, enforcedBy(c)...)
				if len(c.takenSteps()) == 0 {
					break
				}
			}
		})
	})

	p.checkLaw(13, func(k *checker) {
		for _, s := range filter(p.running(), func(s *service) bool { return passed && s.project == server.project && s != server && s.host != h }) {
			k.require(t, "dead-node-holds-others", slices.Contains(enforced, s.id) || !slices.Contains(enforcedBy(before), s.id),
				"protect holds back %s, whose node answers", s.id)
		}
	})
	return passed
}
