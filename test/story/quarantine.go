package story

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"syscall"
)

// duringQuarantine are the things that can happen while a service is in quarantine.
var duringQuarantine = []string{"nothing", "new-replica", "restart-daemon", "emergency"}

func init() {
	actions["quarantine"] = &action{name: "quarantine", args: "SERVICE " + strings.Join(duringQuarantine, "|"), take: (*player).quarantine}
}

// lastQuarantine draws a quarantine for the end of a story, when it no longer matters what its blocked calls teach.
func (g *generator) lastQuarantine() []string {
	if g.team || len(g.running()) == 0 || slices.Contains(skippedChecks, "law14") {
		return nil
	}
	g.met("quarantine")
	return []string{"quarantine " + g.service().id + " " + g.pick(duringQuarantine...)}
}

// An isolation is what was observed during a quarantine.
type isolation struct {
	service   *service
	set, lift *command
	matrix    matrix
	sent      map[call]bool // the calls from and to the service

	nodeBefore map[call]answer // whether the calls of its node passed before
	fromNode   []*probe
	switched   bool // the emergency switch was on
}

// quarantine cuts a service off, lets something happen, and releases it. That is one turn, so the other laws require that
// the release restores the matrix.
func (p *player) quarantine(args []string) {
	s := p.service(args[0])
	if !slices.Contains(p.running(), s) || s.shares != nil || p.partitioned || p.team {
		return
	}

	name := s.project + "/" + s.name // a release may have renamed it
	q := &isolation{service: s, nodeBefore: map[call]answer{}}
	for _, port := range servicePorts {
		x := call{nodeEnd, s.id, port}
		q.nodeBefore[x] = p.explainOn(s.host, x).verdict().passes
	}
	t := p.turn("quarantine", func(t *turn) {
		q.set = p.executeNoted("quarantine", name, "--yes")
		restore := p.disturb(t, q, args[1])
		p.settle()
		p.observeIsolation(t, q)
		restore()
		q.lift = p.executeNoted("quarantine", name, "--lift", "--yes")
	})
	p.past[len(p.past)-1].diverged = true // neither matrix of the turn has the verdicts during the quarantine

	p.checkLaw(14, func(k *checker) { k.quarantineOpensNothing(t, q) })
	p.checkLaw(15, func(k *checker) { k.adviceIsStated(t, q.set) })
}

func (p *player) executeNoted(words ...string) *command {
	c := p.execute(words...)
	p.noteCommand(words, c)
	return c
}

// disturb lets one of duringQuarantine happen, and returns the function that reverts it.
func (p *player) disturb(t *turn, q *isolation, what string) (restore func()) {
	switch s := q.service; {
	case what == "restart-daemon":
		p.withoutDaemon(t, syscall.SIGKILL, func() {})
	case what == "new-replica" && !s.resolves && !s.job:
		must(p.startPod(s))
		return func() {
			last := len(s.pods) - 1
			p.engine.stop(s.pods[last])
			s.pods = s.pods[:last]
		}
	case what == "emergency" && !p.switchIsOn():
		q.switched = true
		p.executeNoted("mode", "--all", "learn", "--yes")
		return func() {
			p.executeNoted("mode", "--lift", "--yes")
			p.history = nil // the switch is no change that undo reverts
		}
	}
	return func() {}
}

func (p *player) observeIsolation(t *turn, q *isolation) {
	q.matrix = p.observeAgain(t.before, p.calls())
	q.sent = p.send(filter(p.calls(), func(x call) bool { return x.touches(q.service.id) }), q.matrix)

	for _, x := range sortedCalls(q.nodeBefore) {
		passes := p.explainOn(q.service.host, x).verdict().passes
		for _, addr := range p.newest(x.server).addrs {
			to := netip.AddrPortFrom(addr, uint16(x.port))
			q.fromNode = append(q.fromNode, &probe{call: x, from: q.service.host.space, to: to, expected: passes == yes})
		}
	}
	sendProbes(q.fromNode)
}

// quarantineOpensNothing is law 14. A quarantine also has to close everything but the calls of the node.
func (k *checker) quarantineOpensNothing(t *turn, q *isolation) {
	k.require(t, "lifted", q.lift.code == 0, "got %s", q.lift.outcome())
	for _, x := range q.fromNode {
		k.require(t, "opens-node", !x.passed || q.nodeBefore[x.call] != no, "%v was blocked, and passes in quarantine", x.call)
	}
	for _, x := range t.before.changed(q.matrix) {
		opens := t.before.verdicts[x].passes == no && q.matrix.verdicts[x].passes == yes
		k.require(t, "opens", !opens || q.switched, "%v was blocked, and passes while %s is in quarantine", x, q.service.id)
	}

	// On a kernel that lacks a feature, the output may name that limit instead.
	var result struct{ Workloads []struct{ Problem string } }
	_ = json.Unmarshal([]byte(q.set.stdout), &result) // a failed command may print none
	if q.set.code == exitRefused && len(result.Workloads) > 0 && strings.Contains(result.Workloads[0].Problem, "kernel") {
		return
	}
	k.require(t, "set", q.set.code == 0, "got %s", q.set.outcome())
	asksItself := slices.ContainsFunc(q.service.pods, func(p *pod) bool { return slices.Contains(p.addrs, p.resolver) })
	for _, x := range sortedCalls(q.sent) {
		if x.port == lookup && x.client == q.service.id && asksItself { // that query does not leave the container
			continue
		}
		k.require(t, "cuts-"+k.kindOf(x), !q.sent[x], "%v passes in quarantine", x)
		k.require(t, "explains-"+k.kindOf(x), q.matrix.verdicts[x].passes != yes, "%v is blocked, and explain says that it passes", x)
	}
	for _, x := range q.fromNode {
		k.require(t, "explains-node", x.passed == x.expected, "%v passes: %t, and explain says the opposite", x.call, x.passed)
	}
}
