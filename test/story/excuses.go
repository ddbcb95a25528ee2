package story

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// excuse drops the expectations that the user gave up in a turn. It runs before the laws.
func (p *player) excuse(t *turn) {
	// The matrix has no cell for a stopped service, so such a call may have changed too.
	mayHaveChanged := func(c call) bool {
		after, known := t.after.verdicts[c]
		return !known || after != t.before.verdicts[c]
	}

	switch c := t.command; {
	case t.rewrites:
		p.drop(mayHaveChanged)
		clear(p.deferred) // the user's policy may allow them
	case t.release != nil:
		p.forget(t.release.service.id)
	case t.moved != "":
		// A rule for the former address does not follow the name. That is right if the user wrote it or was warned.
		p.drop(func(c call) bool {
			return c.server == t.moved && (p.byAddress[c] || !p.observed[c] && p.confirmed[c] == unknown)
		})
		p.undoable = nil
	case c == nil || !c.writes():
	case c.decides():
		p.excuseDecision(c)
	case c.verb == "undo" && c.code == 0:
		p.drop(mayHaveChanged)
		clear(p.blocked)
		clear(p.deferred)
		// The matrix does not show the end of a decision while nothing isolates its call.
		maps.DeleteFunc(p.confirmed, func(x call, _ answer) bool { return slices.Contains(p.decidedBy[x].changes(), c.Undone) })
	case c.verb == "mode":
		maps.DeleteFunc(p.observed, func(x call, _ bool) bool { return mayHaveChanged(x) && p.warnsOfBreak(c.preview, x) })
		clear(p.undone)
	case c.verb == "flows forget":
		if s := p.named(c.subject(), c.project()); s != nil {
			p.forget(s.id)
		}
	case c.verb == "protect":
		p.excuseProtect(c, mayHaveChanged)
		p.excuseBlockedNames(t)
	}

	if c := t.command; c != nil && c.verb == "policy rollback" && c.writes() && c.code == 0 && len(c.args) > 0 {
		target, _ := strconv.Atoi(c.args[0])
		isLater := func(change int) bool { return change > target }
		maps.DeleteFunc(p.confirmed, func(x call, _ answer) bool { return slices.ContainsFunc(p.decidedBy[x].changes(), isLater) }) // as for undo
	}
	if c := t.command; t.rewrites || c != nil && c.writes() && (c.verb == "mode" || c.verb == "undo" || c.has("--prune")) {
		clear(p.stoppedIn)
	}
	if c := t.command; c != nil { // a step may raise the modes of its services
		maps.DeleteFunc(p.stoppedIn, func(id, mode string) bool { return mode != "enforce" && p.mayRaise(c, id) })
	}
	if t.verb == "restart" || t.verb == "scale" {
		// Protect has not ended since the user isolated the resolver, or began to use it.
		maps.DeleteFunc(p.observed, func(c call, _ bool) bool { return p.withoutRule[c] && mayHaveChanged(c) })
		maps.DeleteFunc(p.observed, func(c call, _ bool) bool { return mayHaveChanged(c) && p.isRefusedByNewResolver(c) })
	}
	if t.sent == nil && t.command == nil { // without the application's resolver, its clients resolve nothing
		resolver := find(p.services, func(s *service) bool { return s.resolves })
		if resolver == nil || len(resolver.pods) == 0 {
			maps.DeleteFunc(p.observed, func(c call, _ bool) bool { return isName(c.server) && t.after.verdicts[c.lookup()].passes == unknown })
		}
	}
}

// warnsOfBreak reports whether a preview, which may be nil, lists a call or a query that it needs as broken.
func (p *player) warnsOfBreak(preview *command, x call) bool {
	stopsLookup := func(q consequence) bool {
		return q.Kind == "breaks-lookup" && p.includes(q.Call.Client, "", x.client) && p.includes(q.Call.Server, "", x.server)
	}
	if preview != nil && x.port == lookup && slices.ContainsFunc(preview.Consequences, stopsLookup) {
		return true
	}
	return preview != nil && slices.ContainsFunc(preview.Breaks, func(e edge) bool {
		isNeeded := e.Port == dnsPort || e.Port == int(p.resolverPort()) || e.Server == x.server || slices.Contains(e.Names, x.server)
		return p.isEdgeOf(x)(e) || isName(x.server) && isNeeded && p.includes(e.Client, "", x.client)
	})
}

// mayRaise reports whether a command has taken a step that may raise the mode of a service. A policy in a folder can carry
// it for all services that it selects.
func (p *player) mayRaise(c *command, id string) bool {
	return slices.ContainsFunc(c.takenSteps(), func(step protectStep) bool {
		named := slices.ContainsFunc(step.Services, func(name string) bool { return p.includes(name, "", id) })
		return named || step.Action != "enforce" || p.folder || p.team
	})
}

// related reports whether a command that allows or denies names a call, the other half of a call to a name, or the
// target of an alias.
func (p *player) related(c *command, x call) bool {
	if !isName(x.server) { // the router is a part of the world until Bulkhead knows it as a resolver
		return p.names(c, x) || x.server == p.zone.family.router && p.names(c, call{x.client, p.zone.family.stranger, x.port})
	}
	if slices.Contains(c.Subjects, x.server) && c.Effect != nil && p.shows(*c.Effect, x.lookup(), "egress", c.allows()) {
		return true
	}
	// An alert about a call can include a lookup of its client. Refusing one that policy denies already has no effect.
	ofClient := func(e edge) bool { return p.includes(e.Client, "", x.client) }
	if c.denies() && slices.Contains(c.Subjects, x.server) && slices.ContainsFunc(c.Calls, ofClient) {
		return true
	}
	_, canonical := p.zone.resolve(x.server)
	return p.names(c, x.lookup()) || p.names(c, call{x.client, x.server, outsidePort}) || p.names(c, call{x.client, canonical, outsidePort})
}

func (p *player) excuseDecision(c *command) {
	cutsResolver := func(x call) bool {
		own := find(p.services, func(s *service) bool { return s.resolves })
		cutsOwn := own != nil && p.names(c, call{x.client, own.id, int(p.resolverPort())})
		return isName(x.server) && (cutsOwn || p.related(c, call{x.client, p.zone.family.router, dnsPort}))
	}
	for _, x := range slices.Concat(p.calls(), p.declared, sortedCalls(p.observed), sortedCalls(p.confirmed)) {
		if !p.related(c, x) && !cutsResolver(x) {
			continue
		}
		delete(p.blocked, x)
		delete(p.undone, x)
		delete(p.confirmed, x)
		delete(p.deferred, x)
		if c.denies() && !p.breaksNameUnseen(c, x) {
			delete(p.observed, x)
			p.refused[x] = true
		}
	}
}

// breaksNameUnseen reports whether a command denies the address of an observed call to a name, and does not show the name.
func (p *player) breaksNameUnseen(c *command, x call) bool {
	byAddress := c.fromAlert() || !isName(c.args[1]) && c.args[1] != "world"
	return x.byName() && p.observed[x] && p.names(c, x) && byAddress && !mentions(c.stdout+c.stderr, x.server)
}

func (p *player) excuseProtect(c *command, mayHaveChanged func(call) bool) {
	isJob := func(end string) bool { return p.service(end) != nil && p.service(end).job }
	switch {
	case c.has("--prune") && !c.has("--idle"): // the default is longer than any story, so no rule is idle
	case c.has("--prune"): // a job may just not have run
		idle, _ := time.ParseDuration(c.flag("--idle"))
		mayBeIdle := func(x call) bool {
			return c.ended.Sub(p.lastUsed[x]) >= idle && !isJob(x.client) && !isJob(x.server)
		}
		p.drop(func(x call) bool { return mayHaveChanged(x) && mayBeIdle(x) })
		maps.DeleteFunc(p.confirmed, func(x call, allowed answer) bool {
			return allowed == yes && (mayHaveChanged(x) || len(c.takenSteps()) > 0 && mayBeIdle(x) && p.hasOpenEnd(x, c.project()))
		})
		maps.DeleteFunc(p.deferred, func(_ call, allowed answer) bool { return allowed == yes })
	case c.has("--trial"):
		maps.DeleteFunc(p.blocked, func(x call, _ bool) bool { return mayHaveChanged(x) })
		maps.DeleteFunc(p.undone, func(x call, _ bool) bool { return mayHaveChanged(x) })
	case strings.Contains(c.flag("--accept"), "breaks"):
		p.drop(mayHaveChanged)
	}

	isLifted := func(x call, allowed answer) bool { return allowed == no && p.liftsDenial(c, x) }
	maps.DeleteFunc(p.confirmed, isLifted)
	maps.DeleteFunc(p.deferred, isLifted)

	// An answer may refuse the calls of its service, or open it.
	for _, q := range p.asked {
		if strings.HasPrefix(q.ID, "unidentified:") { // its client is not in the matrix
			continue
		}
		s := p.named(q.Service, "")
		for _, choice := range q.Choices {
			if !slices.ContainsFunc(p.spellingsOf(q, c.project()), func(id string) bool { return slices.Contains(c.flags["--answer"], id+"="+choice.Name) }) {
				continue
			}
			isTakenBack := func(x call, allowed answer) bool {
				narrows := choice.Name == "narrow" || choice.Name == "remove" // which keeps every call that the user has allowed
				isReplaced := choice.Denies || !isService(x.client) || !isService(x.server) || mayHaveChanged(x) && !narrows
				return allowed == yes && x.touches(s.id) && isReplaced
			}
			maps.DeleteFunc(p.confirmed, isTakenBack)
			maps.DeleteFunc(p.deferred, isTakenBack)
			maps.DeleteFunc(p.undone, func(x call, _ bool) bool { return x.touches(s.id) })
			for _, x := range slices.Concat(p.calls(), p.declared) {
				if s.resolves && choice.Name == "observed" && p.hasNewResolver(x) { // only those that have queried it
					delete(p.observed, x)
				}
				if choice.Denies && x.touches(s.id) {
					delete(p.observed, x)
					delete(p.blocked, x)
					p.refused[x] = true
				}
			}
		}
	}
}

// excuseBlockedNames lets a new list of lookups omit a name whose call was tried and is denied, because that name may be
// an attacker's.
func (p *player) excuseBlockedNames(t *turn) {
	maps.DeleteFunc(p.observed, func(x call, _ bool) bool { return p.omitsBlockedName(t, x) })
}

func (p *player) omitsBlockedName(t *turn, x call) bool {
	connection := call{x.client, x.server, outsidePort}
	isBlocked := p.wasTried(connection) && t.before.verdicts[connection].passes == no
	return t.command.has("--lookups") && x.port == lookup && isBlocked && t.after.verdicts[x].passes == no
}

// liftsDenial reports whether a step of protect says that it lifts the denial of a call. For a user who has denied the
// world, it is enough that the step opens the world.
func (p *player) liftsDenial(c *command, x call) bool {
	deniedWorld := p.decidedBy[x] != nil && slices.Contains(p.decidedBy[x].args, "world")
	return slices.ContainsFunc(c.takenSteps(), func(step protectStep) bool {
		opens := c.has("--trial") || slices.ContainsFunc(directions, func(d string) bool { return p.shows(step.Effect, x, d, true) })
		return deniedWorld && opens || slices.ContainsFunc(step.Consequences, func(q consequence) bool {
			return q.Kind == "lifts-denial" && (p.isEdgeOf(x)(q.Call) || x.port == lookup && p.isEdgeOf(call{x.client, x.server, outsidePort})(q.Call))
		})
	})
}

// hasOpenEnd reports whether no policy isolates an end of a call that is in a project. The matrix does not show that such
// an end has lost its rule.
func (p *player) hasOpenEnd(x call, project string) bool {
	why := p.explain(x)
	isOwn := func(end string) bool { return strings.HasPrefix(end, project+"/") }
	return isOwn(x.client) && !why.Egress.Isolated || isOwn(x.server) && !why.Ingress.Isolated
}

// hasNewResolver reports whether the client of a call to a name has got another resolver since the call last passed.
func (p *player) hasNewResolver(x call) bool {
	before, passed := p.resolvedBy[x]
	client := p.service(x.client)
	return passed && client != nil && len(client.pods) > 0 && p.newest(x.client).resolver != before
}

// isRefusedByNewResolver reports whether a call to a name now needs a query that was never made, and that the server's
// policy does not admit. The client's own policy must always allow it.
func (p *player) isRefusedByNewResolver(x call) bool {
	return p.hasNewResolver(x) && p.explain(call{x.client, p.newest(x.client).resolver.String(), dnsPort}).verdict().ingress == no
}
