package story

import "slices"

// Kubernetes has no transactions, so the daemons enforce the state between two writes. A story holds each such state
// still and observes it. The laws excuse a verdict only if one of those states has it.

// observeBetween returns the matrix after a write, once all streams have met it.
func (p *player) observeBetween() matrix {
	p.settle()
	p.flight.sweep()
	m := p.observe(p.now)
	p.between = append(p.between, m)
	return m
}

// betweenFiles gives up the streams whose verdicts differ after a write of the user's own tool, which knows no safe order.
func (p *player) betweenFiles() {
	if p.flight.isRunning() {
		m := p.observeBetween()
		p.flight.end(func(s *stream) bool { return s.verdict(m) != answerOf(s.passes) })
	}
}

// isNamedGap reports whether a call could pass between two writes of a command, or be denied, and its preview said so.
func (w *world) isNamedGap(t *turn, x call, passes bool) bool {
	happened := slices.ContainsFunc(t.between, func(m matrix) bool {
		return m.verdicts[x].passes != answerOf(!passes) || m.verdicts[x].split
	})
	if !happened || t.command == nil || t.command.preview == nil {
		return false
	}

	calls := []call{x}
	if isName(x.server) {
		calls = append(calls, w.queriesOf(x.client)...)
	}
	gaps := t.command.preview.Transient
	return slices.ContainsFunc(calls, func(c call) bool { return w.shows(gaps, c, "egress", passes) || w.shows(gaps, c, "ingress", passes) })
}

// queriesOf returns the calls on which the lookups of a client can depend.
func (w *world) queriesOf(client string) []call {
	upstream := w.zone.family.router
	calls := []call{{client, upstream, dnsPort}}
	if s := find(w.services, func(s *service) bool { return s.resolves }); s != nil {
		calls = append(calls, call{client, s.id, dnsPort}, call{s.id, upstream, dnsPort})
	}
	return calls
}
