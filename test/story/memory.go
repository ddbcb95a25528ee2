package story

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// memory is what the user may expect because of earlier turns.
type memory struct {
	lastUsed     map[call]time.Time // when the latest attempt of a call that passed began (law 7)
	observed     map[call]bool      // calls that passed, and that nobody refused (law 7)
	everPassed   map[call]bool      // calls that passed at any time (law 5)
	unidentified []call             // likewise, from unidentified clients (law 5)
	refused      map[call]bool      // calls that the user does not expect to pass
	blocked      map[call]bool      // calls that were blocked, and that no command has named since (law 6)
	confirmed    map[call]answer    // whether policy allows a call, as a command confirmed (law 9)
	undone       map[call]bool      // calls that an undo blocked (law 3)
	byAddress    map[call]bool      // calls to names that a command or a printed risk named by address, or by an alias's target (law 7)
	deferred     map[call]answer    // what a command decided for an end that had no policy yet (law 9)
	decidedBy    map[call]*command  // the command that last allowed or denied a call (law 9)
	granted      map[call]bool      // calls that the user has allowed, and not denied since (law 15)
	undoable     []*change          // those that are not undone, the latest last (law 3)
	generations  []*turn            // all commands that made a change, since a service was last forgotten (law 3)
	tried        map[call]try       // all calls that were made (law 11)

	resolvedBy  map[call]netip.Addr // the resolver of the client when a call last passed (law 7)
	overTCP     map[call]bool       // the queries that could be repeated over TCP (law 7)
	withoutRule map[call]bool       // a resolver's upstreams that only the built-in rule allows (law 7)

	openToOutside map[call]bool // the calls of a stranger whose port was last answered with "outside" (law 9)

	stoppedIn map[string]string // the mode of each service when its last pod ended, until a command may change it (law 9)
	stoppedAt map[string]time.Time

	recognized bool            // Bulkhead has identified the queries to the recursor
	changed    bool            // there is something to undo
	temporary  bool            // a rule that expires was written
	trials     map[string]bool // the services for which one was started
	audited    bool            // every call was tried, so lists of denials are cut short

	advice []advice // of the latest command, until something else happens (law 15)

	asked map[string]question // by ID; a command that was printed long ago may answer any of them
}

// A change is a command that can be undone.
type change struct {
	*turn
	numbers []int // that are not undone yet; none if the command printed none
}

func newMemory() memory {
	return memory{
		observed: map[call]bool{}, refused: map[call]bool{}, blocked: map[call]bool{}, confirmed: map[call]answer{}, undone: map[call]bool{},
		stoppedIn: map[string]string{}, stoppedAt: map[string]time.Time{}, tried: map[call]try{},
		everPassed: map[call]bool{}, byAddress: map[call]bool{}, deferred: map[call]answer{}, lastUsed: map[call]time.Time{}, trials: map[string]bool{},
		asked: map[string]question{}, withoutRule: map[call]bool{}, overTCP: map[call]bool{}, resolvedBy: map[call]netip.Addr{}, decidedBy: map[call]*command{},
		openToOutside: map[call]bool{}, granted: map[call]bool{},
	}
}

// drop forgets all expectations about some calls.
func (m *memory) drop(matches func(call) bool) {
	maps.DeleteFunc(m.observed, func(c call, _ bool) bool { return matches(c) })
	maps.DeleteFunc(m.blocked, func(c call, _ bool) bool { return matches(c) })
	maps.DeleteFunc(m.undone, func(c call, _ bool) bool { return matches(c) })
	maps.DeleteFunc(m.deferred, func(c call, _ answer) bool { return matches(c) })
	maps.DeleteFunc(m.confirmed, func(c call, _ answer) bool { return matches(c) })
}

// forget forgets a service that no longer exists under its name.
func (m *memory) forget(id string) {
	m.drop(func(c call) bool { return c.touches(id) })
	maps.DeleteFunc(m.tried, func(c call, _ try) bool { return c.touches(id) })
	m.undoable, m.generations = nil, nil
	delete(m.stoppedIn, id)
}

// remember records the expectations that a turn raises. It runs after the laws.
func (p *player) remember(t *turn) {
	p.rememberPackets(t)
	p.rememberServices(t)
	if t.verifies == nil {
		p.advice = nil
	}

	c := t.command
	if t.rewrites && c == nil {
		p.undoable = nil
	}
	if c == nil || !c.writes() {
		return
	}
	p.rememberAddresses(t)
	p.rememberTrials(c)
	p.rememberDecision(t)
	p.rememberOpenPorts(t)
	p.rememberChange(t)
}

// rememberPackets records which calls have passed, and which were blocked.
func (p *player) rememberPackets(t *turn) {
	for c, passed := range t.unattended {
		if passed {
			p.everPassed[c] = true
		}
	}
	for c, passed := range t.sent {
		if state := p.stateOf(c); p.tried[c].state != state {
			p.tried[c] = try{state, time.Now()}
		}
		if passed {
			p.everPassed[c] = true
		}
		switch {
		case p.refused[c] || t.verifies != nil && !passed:
		case passed:
			p.observed[c], p.lastUsed[c] = true, t.began
			delete(p.blocked, c)
			if isName(c.server) {
				p.resolvedBy[c] = p.newest(c.client).resolver
			}
		default:
			p.blocked[c] = true
		}
	}
}

// rememberServices records the modes of the services that have stopped, and the state of the resolvers.
func (p *player) rememberServices(t *turn) {
	for id, mode := range t.before.modes {
		delete(p.stoppedIn, id)
		if t.verb == "scale" && t.after.modes[id] == "" {
			p.stoppedIn[id], p.stoppedAt[id] = mode, time.Now()
		}
	}

	if !p.partitioned && t.refused == nil {
		maps.DeleteFunc(p.withoutRule, func(c call, _ bool) bool { _, runs := t.after.verdicts[c]; return runs })
		for _, c := range p.upstreamsWithoutRule(t.after) {
			p.withoutRule[c] = true
		}
		p.overTCP = p.passingOverTCP(t.after)
	}
}

// rememberAddresses records the calls to names that a command has decided by their address.
func (p *player) rememberAddresses(t *turn) {
	c := t.command
	for x := range t.after.verdicts {
		if addr, canonical := p.zone.resolve(x.server); x.byName() {
			warns := func(s protectStep) bool { return strings.Contains(strings.Join(s.Risks, " "), addr.String()) }
			byTarget := canonical != x.server && p.names(c, call{x.client, canonical, x.port})
			if p.names(c, x) && (c.fromAlert() || !isName(c.args[1])) || byTarget || slices.ContainsFunc(c.Steps, warns) {
				p.byAddress[x] = true
			}
		}
	}
}

// rememberTrials records the permissions that expire.
func (p *player) rememberTrials(c *command) {
	p.temporary = p.temporary || c.has("--for") || c.has("--trial")
	for _, word := range c.args {
		if s := p.named(word, c.project()); s != nil && c.has("--trial") {
			p.trials[s.id] = true
		} else if c.has("--trial") && c.code == 0 { // the check of a release has printed it for a future service
			p.trials[word] = true
		}
	}
}

// rememberDecision records the verdicts that an allow or deny has confirmed, now or for the first policy.
func (p *player) rememberDecision(t *turn) {
	c := t.command

	// During a partition, a change is stored although the other host cannot confirm it.
	if c.decides() && (c.code == 0 || c.code == exitNotYet || p.partitioned && c.Result != nil && len(c.Obstacles) == 0) {
		for x, before := range t.before.verdicts {
			wanted := answerOf(c.allows())
			if p.names(c, x) && before.allowed().differs(wanted) && p.tookEffect(t, x, wanted) {
				p.confirmed[x], p.decidedBy[x] = wanted, c
			}
			if p.names(c, x) && c.allows() {
				p.granted[x] = true
			} else if p.names(c, x) {
				delete(p.granted, x)
			}
			if !p.partitioned && !c.has("--for") && p.names(c, x) && p.isDeferred(c, x, t) {
				p.deferred[x] = wanted
			}
		}
	}
}

// rememberOpenPorts records the published ports that an answer has opened to the outside.
func (p *player) rememberOpenPorts(t *turn) {
	c := t.command
	for _, s := range p.running() {
		x := call{p.zone.family.stranger, s.id, webPort}
		isAnswered := slices.ContainsFunc(p.spellings(s, c.project()), func(name string) bool {
			return slices.Contains(c.flags["--answer"], fmt.Sprintf("published:%s:TCP/%d=outside", name, webPort))
		})
		waits := slices.ContainsFunc(c.Waits, func(w wait) bool { return w.Answer != "" })
		isRecorded := !waits && slices.ContainsFunc(c.takenSteps(), func(step protectStep) bool {
			return (step.Action == "alert" || step.Action == "revise") && slices.Contains(step.Services, p.stored(s))
		})
		if isAnswered && isRecorded && !p.partitioned && t.after.verdicts[x].allowed() == yes {
			p.deferred[x], p.openToOutside[x], p.granted[x] = yes, true, true
		} else if !isAnswered && strings.Contains(strings.Join(c.flags["--answer"], " "), "published:") {
			delete(p.openToOutside, x)
		}
	}
}

// tookEffect reports whether a decision has reached a call that it names. A cluster-wide rule can keep a part of the
// outside denied, as the command says. A partition has no matrix, so the user's host is asked.
func (p *player) tookEffect(t *turn, x call, wanted answer) bool {
	if !p.partitioned {
		return t.after.verdicts[x].allowed() == wanted
	}
	return isService(x.server) || p.explainOn(p.terminal, x).verdict().allowed() == wanted
}

// isDeferred reports whether a decision can only show once protect has isolated the ends of its call.
func (p *player) isDeferred(c *command, x call, t *turn) bool {
	if c.denies() {
		return c.code == exitNotYet && x.byName() && !p.explain(x).Egress.Isolated
	}
	if isName(x.server) && (c.fromAlert() || !isName(c.args[1])) || x.protocol() != "TCP" {
		return false
	}
	why := p.explain(x)
	return t.before.verdicts[x].allowed() == yes && !why.Egress.Isolated && !why.Ingress.Isolated
}

func (p *player) rememberChange(t *turn) {
	c := t.command
	numbers := c.changes()
	p.changed = p.changed || len(numbers) > 0
	if len(numbers) > 0 && !p.partitioned {
		p.generations = append(p.generations, t)
	}

	// A step that only deletes shadows or expired policies prints no number, but is the next one to be undone.
	isUnnumbered := slices.ContainsFunc(c.Steps, func(s protectStep) bool {
		return s.State == "applied" && (s.Action == "discard" || s.Action == "end-trial")
	})

	switch reverted := p.reverted(t); {
	case p.partitioned, isUnnumbered:
		p.undoable = nil
	case c.verb == "undo" && reverted != nil && len(reverted.numbers) > 1:
		reverted.numbers = reverted.numbers[:len(reverted.numbers)-1]
	case c.verb == "undo" && reverted != nil:
		p.undoable = p.undoable[:len(p.undoable)-1]
		for _, x := range t.before.changed(t.after) {
			if reverted.command.allows() && t.after.verdicts[x].passes == no {
				p.undone[x] = true
			}
		}
	case c.verb == "undo" && c.code != 0:
	case c.verb != "undo" && (len(numbers) > 0 || !t.before.same(t.after)):
		p.undoable = append(p.undoable, &change{t, numbers})
	case c.verb == "undo" || c.verb == "mode": // it is not known which changes are left
		p.undoable = nil
	}
}

// reverted returns the latest change if a turn is its undo, and otherwise nil.
func (p *player) reverted(t *turn) *change {
	c := t.command
	if c == nil || c.verb != "undo" || !c.writes() || c.code != 0 || len(p.undoable) == 0 {
		return nil
	}
	latest := p.undoable[len(p.undoable)-1]
	isNamed := len(latest.numbers) > 0 && c.Undone == latest.numbers[len(latest.numbers)-1]
	isImplied := len(c.args) == 0 && (c.project() == "" || p.team)
	if sameHost := latest.command.host == c.host; sameHost && (isNamed || isImplied) {
		return latest
	}
	return nil
}
