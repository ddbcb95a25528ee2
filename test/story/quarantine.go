package story

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"
)

// duringQuarantine are the things that can happen while a service is in quarantine.
var duringQuarantine = []string{"nothing", "new-replica", "restart-daemon", "emergency"}

// unattendedReplica can also happen in Kubernetes: a replica starts on a node whose daemon has not started yet.
const unattendedReplica = "replica-without-daemon"

func init() {
	actions["quarantine"] = &action{name: "quarantine", args: "SERVICE " + strings.Join(duringQuarantine, "|") + "|" + unattendedReplica, take: (*player).quarantine}
}

// lastQuarantine draws a quarantine for the end of a story, when it no longer matters what its blocked calls teach.
func (g *generator) lastQuarantine() []string {
	if len(g.running()) == 0 || slices.Contains(skippedChecks, "law14") {
		return nil
	}
	g.met("quarantine")
	s, during := g.service(), g.pick(duringQuarantine...)
	if g.kubernetes && g.chance(0.3) {
		during = unattendedReplica
	}
	return []string{"quarantine " + s.id + " " + during}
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

	unattended   []*probe // between a replica without rules and the services in mode enforce
	unauthorized *command // of a team without the right to patch its Namespace
}

// quarantine cuts a service off, lets something happen, and releases it. That is one turn, so the other laws require that
// the release restores the matrix.
func (p *player) quarantine(args []string) {
	s := p.service(args[0])
	if !slices.Contains(p.running(), s) || s.shares != nil || p.partitioned || p.team && s.project != projects[0] {
		return
	}

	name := s.project + "/" + s.name // a release may have renamed it
	target := []string{"quarantine", name}
	if p.team {
		target = append(target, "-n", s.project)
	}
	with := func(flags ...string) []string { return slices.Concat(target, flags) }
	q := &isolation{service: s, nodeBefore: map[call]answer{}}
	for _, port := range servicePorts {
		x := call{nodeEnd, s.id, port}
		q.nodeBefore[x] = p.explainOn(s.host, x).verdict().passes
	}
	t := p.turn("quarantine", func(t *turn) {
		if p.team {
			defer p.authorizeTeam(q, with)()
		}
		q.set = p.executeNoted(with("--yes")...)
		p.awaitTeam(q.set, true)
		if p.witness != nil { // the earlier alerts have to be evaluated again before the next calls
			time.Sleep(alertDelay)
		}
		restore := p.disturb(t, q, args[1])
		p.settle()
		p.observeIsolation(t, q)
		if p.witness != nil { // an alert names the quarantine only if its daemon reads the counters before the end
			time.Sleep(counterDelay)
		}
		restore()
		q.lift = p.executeNoted(with("--lift", "--yes")...)
		p.awaitTeam(q.lift, false)
	})
	p.past[len(p.past)-1].diverged = true // neither matrix of the turn has the verdicts during the quarantine

	p.checkLaw(14, func(k *checker) { k.quarantineOpensNothing(t, q) })
	p.checkLaw(15, func(k *checker) { k.adviceIsStated(t, q.set) })
}

// counterDelay is the longest time until a daemon reports a call that repeats an earlier one.
const counterDelay = 12 * time.Second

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
	case what == unattendedReplica && p.kubernetes && !s.resolves && !s.job && q.set.code == 0:
		p.probeUnattendedReplica(t, q)
	case what == "emergency" && !p.team && !p.switchIsOn():
		q.switched = true
		p.executeNoted("mode", "--all", "learn", "--yes")
		return func() {
			p.executeNoted("mode", "--lift", "--yes")
			p.undoable = nil // the switch is no change that undo reverts
		}
	}
	return func() {}
}

// listedQuarantines are those that a daemon knows.
type listedQuarantines struct {
	Quarantines []struct {
		Workloads []struct{ Name, Problem string }
	}
}

// awaitQuarantines waits until the list of every daemon passes a test.
func (p *player) awaitQuarantines(what string, done func(listedQuarantines) bool) {
	for _, h := range p.hosts {
		await(what+" on "+h.name(), func() (any, bool) {
			var list listedQuarantines
			h.get("/v1/quarantines", &list)
			return list, done(list)
		})
	}
}

// authorizeTeam tries a quarantine without the right that it needs, and grants that until revoke is called.
func (p *player) authorizeTeam(q *isolation, words func(flags ...string) []string) (revoke func()) {
	q.unauthorized = p.executeNoted(words("--yes")...)

	const version = "rbac.authorization.k8s.io/v1"
	api, meta := p.engine.(*cluster).api, object{"name": "quarantine", "namespace": projects[0]}
	role := object{"apiVersion": version, "kind": "Role", "metadata": meta, "rules": []object{
		{"apiGroups": []string{""}, "resources": []string{"namespaces"}, "verbs": []string{"get", "patch"}},
	}}
	binding := object{
		"apiVersion": version, "kind": "RoleBinding", "metadata": meta, "subjects": []object{{"kind": "User", "name": teamUser}},
		"roleRef": object{"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "quarantine"},
	}
	api.put(role)
	api.put(binding)
	poll(longWait, func() bool { return p.execute(words("--dry-run")...).code == 0 })
	return func() {
		api.remove(binding)
		api.remove(role)
	}
}

// awaitTeam waits until the nodes have applied the command of a team, which cannot do that itself.
func (p *player) awaitTeam(c *command, isSet bool) {
	if !p.team || c.code != 0 {
		return
	}
	p.awaitQuarantines("the change of a team", func(list listedQuarantines) bool {
		for _, q := range list.Quarantines {
			for _, w := range q.Workloads {
				if w.Problem != "" && !strings.Contains(w.Problem, "kernel") {
					return false
				}
			}
		}
		return len(list.Quarantines) > 0 == isSet
	})
}

// probeUnattendedReplica runs a replica that only the API server knows, so that nothing but its peers can cut it off.
func (p *player) probeUnattendedReplica(t *turn, q *isolation) {
	s := q.service
	p.unattached = true
	must(p.startPod(s))
	p.unattached = false
	replica := s.pods[len(s.pods)-1]
	s.pods = s.pods[:len(s.pods)-1]
	defer func() {
		unwirePod(replica)
		p.engine.(*cluster).api.remove(podObject(replica))
		p.awaitQuarantines("the end of the replica", func(list listedQuarantines) bool { return !list.has(replica) })
	}()
	p.awaitQuarantines("the replica", func(list listedQuarantines) bool { return list.has(replica) })

	peers := filter(p.running(), func(o *service) bool { return o != s && o.shares == nil && t.before.modes[o.id] == "enforce" })
	poll(longWait, func() bool { // the rules of the peers follow the identity
		q.unattended = nil
		for _, peer := range peers {
			for _, port := range servicePorts {
				other := p.newest(peer.id)
				q.unattended = append(q.unattended,
					&probe{call: call{s.id, peer.id, port}, from: replica.space, to: netip.AddrPortFrom(other.addrs[0], uint16(port))},
					&probe{call: call{peer.id, s.id, port}, from: other.space, to: netip.AddrPortFrom(replica.addrs[0], uint16(port))})
			}
		}
		sendProbes(q.unattended)
		return !slices.ContainsFunc(q.unattended, func(x *probe) bool { return x.passed })
	})
	p.note("  # %d calls between the replica and enforced services", len(q.unattended))
}

func (list listedQuarantines) has(replica *pod) bool {
	for _, q := range list.Quarantines {
		for _, w := range q.Workloads {
			if w.Name == replica.service.project+"/"+replica.name {
				return true
			}
		}
	}
	return false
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
	if c := q.unauthorized; c != nil {
		k.require(t, "needs-right", c.code != 0, "a team that may not patch its Namespace got %s", c.outcome())
	}
	for _, x := range q.unattended {
		k.require(t, "peers-refuse", !x.passed, "%v passes for a replica without a daemon", x.call)
	}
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
	k.require(t, "lift-finds", !strings.Contains(q.lift.stdout, `"notFound"`), "got %s", q.lift.outcome())
	asksItself := slices.ContainsFunc(q.service.pods, func(p *pod) bool {
		isTranslatedAtSocket := q.service.resolves && k.has("bpf-socket") && p.resolver.String() == k.zone.family.dnsService
		return slices.Contains(p.addrs, p.resolver) || isTranslatedAtSocket
	})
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
