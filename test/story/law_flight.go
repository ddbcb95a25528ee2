package story

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A try is the latest time that a call was made.
type try struct {
	state string    // see [player.stateOf]
	since time.Time // when Bulkhead first recorded it in that state
}

// stateOf returns a text that changes with the verdict of a call, its ends, or their daemons.
func (p *player) stateOf(c call) string {
	addr, _ := p.zone.resolve(c.server)
	state := fmt.Sprint(p.now.verdicts[c], p.now.verdicts[c].split, p.now.verdicts[c.lookup()], addr)
	for _, s := range filter(p.running(), func(s *service) bool { return c.touches(s.id) }) {
		state += fmt.Sprint(" ", s.host.daemon.Process.Pid, p.newest(s.id).serial)
	}
	return state
}

// change is like turn, for something that may change rules. After the step "keep-calling", each call that was made
// before keeps flowing meanwhile. No other call does, because Bulkhead would learn or report it.
func (p *player) change(verb string, happen func(t *turn)) *turn {
	if !p.keepsCalling || p.partitioned {
		return p.turn(verb, happen)
	}

	p.repeatCalls()
	var streams []*stream
	for _, c := range p.calls() {
		if p.isInFlight(c) {
			streams = append(streams, p.streamsOf(c, p.now)...)
		}
	}
	p.flight.open(&p.world, streams)
	reopen := p.closeDrainingPorts()
	p.flight.start()

	t := p.turn(verb, happen)
	reopen()
	p.repeatCalls()
	return t
}

func (p *player) wasTried(c call) bool { return p.tried[c].state != "" }

// isInFlight reports whether a call was made, or is the lookup of one that was.
func (p *player) isInFlight(c call) bool {
	return p.wasTried(c) || c.port == lookup && p.wasTried(call{c.client, c.server, outsidePort})
}

// repeatCalls makes the earlier calls again whose state has changed. Law 1 thus checks each stream at rest, and the
// other laws know of all that the streams teach.
func (p *player) repeatCalls() {
	p.matrix()
	p.sendTurn("traffic", filter(p.calls(), func(c call) bool { return p.wasTried(c) && p.tried[c].state != p.stateOf(c) }))
}

// drain takes a step while a service only finishes its open connections, as in a graceful shutdown.
func (p *player) drain(args []string) {
	p.draining = p.service(args[0])
	p.take(strings.Join(args[1:], " "))
	p.draining = nil
}

// closeDrainingPorts closes the listeners of the service that drains, if any, until reopen is called.
func (p *player) closeDrainingPorts() (reopen func()) {
	server := p.draining
	if server == nil || server.shares != nil {
		return func() {}
	}

	p.flight.end(func(s *stream) bool { return s.path.call.server == server.id && s.path.call.isTCP() && !s.kind.held })
	for _, pod := range server.pods {
		pod.closePorts()
	}
	return func() {
		for _, pod := range filter(server.pods, func(pod *pod) bool { return pod.listeners == nil }) {
			p.openPorts(pod)
		}
	}
}

// hasNoThirdState is law 11.
func (k *checker) hasNoThirdState(t *turn) {
	k.loopbacksStayOpen(t)

	for _, s := range t.streams {
		switch {
		case k.isNamedGap(t, s.path.call, !s.passes), !s.passes && k.outrunsHeldDenial(t, s.path.call):
			k.counts[namedGaps]++
		case s.passes:
			k.counts[allowedInFlight] += s.exchanges
			k.require(t, "breaks-"+k.kindOf(s.path.call), s.fault == nil, "%v passes before and after, but %v", s, s.fault)
		default:
			k.counts[deniedInFlight] += s.exchanges
			k.require(t, "admits-"+k.kindOf(s.path.call), s.answered == 0,
				"%v is blocked before and after, but %d of %d attempts passed", s, s.answered, s.exchanges)
		}
	}
	for _, s := range t.revoked {
		if s.path.call.server != t.moved { // the verdict is that of the name's new address
			k.counts[revokedInFlight]++
			k.require(t, "outlives-"+k.kindOf(s.path.call), s.fault != nil, "%v is blocked now, but still delivers data", s)
		}
	}
	if len(t.streams) > 0 && !maps.Equal(t.before.inputs, t.after.inputs) {
		k.counts[changesUnderTraffic]++
	}

	if len(t.streams) > 0 || t.verb == "audit" {
		k.nothingIsAccused(t)
	}
}

// outrunsHeldDenial reports whether a command lowered the mode of the only end that blocked a call, while its other end began
// to block it. A lower mode never waits, so the call can pass in between. The preview must list that call.
func (w *world) outrunsHeldDenial(t *turn, x call) bool {
	if t.command == nil || t.command.preview == nil {
		return false
	}
	ends := map[string]string{"egress": x.client, "ingress": x.server}
	blocks := func(m matrix, d string) bool { return m.modes[ends[d]] == "enforce" && m.verdicts[x].at(d) == no }
	moves := func(from, to string) bool {
		isLowered := blocks(t.before, from) && t.after.modes[ends[from]] != "enforce"
		return isLowered && !blocks(t.before, to) && blocks(t.after, to) && w.shows(t.command.preview.Transient, x, from, true)
	}
	return moves("egress", "ingress") || moves("ingress", "egress")
}

// accusations are the kinds of alerts for which no story gives a reason: its containers only use ordinary sockets.
var accusations = []string{"tamper", "raw-socket", "spoof", "state"}

// nothingIsAccused is the part of law 11 about alerts. An alert takes a moment, so an earlier turn may be its cause.
func (k *checker) nothingIsAccused(t *turn) {
	for _, h := range k.hosts {
		a := find(h.alerts(), func(a alert) bool { return slices.Contains(accusations, a.Kind) })
		k.require(t, "alert-"+a.Kind, a.Kind == "", "only Bulkhead and the runtime have changed something, but got the alert %s", a.text)
	}
}
