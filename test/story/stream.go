package story

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A streamKind is a kind of traffic that keeps flowing.
type streamKind struct {
	name       string
	newCarrier func() carrier
	fits       func(call) bool

	held   bool // it opens before a change, so only a call that passes has it
	quiet  bool // it sends nothing until the change has ended
	costly bool // it skips some of its turns
}

var streamKinds = []*streamKind{
	{name: "new-connection", fits: call.isTCP, newCarrier: func() carrier { return &attempt{} }},
	{name: "busy-connection", fits: call.isTCP, held: true, newCarrier: func() carrier { return &connection{} }},
	{name: "idle-connection", fits: call.isTCP, held: true, quiet: true, newCarrier: func() carrier { return &connection{} }},
	{name: "half-closed-connection", fits: call.isTCP, held: true, newCarrier: func() carrier { return &connection{halfClosed: true} }},
	// Each datagram from a new port takes an element of a set for minutes, and the daemon reads each DNS response.
	{name: "datagram", fits: call.isEcho, costly: true, newCarrier: func() carrier { return &attempt{} }},
	{name: "late-response", fits: call.isEcho, held: true, quiet: true, newCarrier: func() carrier { return &lateResponse{} }},
	{name: "query", fits: call.isQuery, costly: true, newCarrier: func() carrier { return &attempt{} }},
}

// A stream is one kind of traffic on one path of a call.
type stream struct {
	kind   *streamKind
	path   probe
	pods   []*pod // that it needs
	second bool   // it uses the second address family
	passes bool   // before the change

	carrier carrier
	waiting bool // the latest exchange has no result yet
	ended   bool // the story has stopped one of its pods or servers

	exchanges, answered int   // during the current change
	fault               error // the first one
}

// String identifies a stream.
func (s *stream) String() string {
	return fmt.Sprintf("%v (%s to %v, pods %v)", s.path.call, s.kind.name, s.path.to, namesOf(s.pods, func(p *pod) string { return p.name }))
}

// streamsOf returns the streams of a call whose verdict is known, without their carriers.
func (w *world) streamsOf(c call, m matrix) (out []*stream) {
	paths := w.connections(c)
	if c.isQuery() {
		paths = w.queries(c)[:1]
	}
	for _, path := range paths {
		for _, kind := range streamKinds {
			s := &stream{kind: kind, path: *path, pods: w.podsOn(path), second: path.to.Addr().Is4() != (w.zone.family == ipv4)}
			s.passes = s.verdict(m) == yes
			if kind.fits(c) && (s.passes || s.verdict(m) == no && !kind.held) {
				out = append(out, s)
			}
		}
	}
	return out
}

// podsOn returns the pods at the ends of a path, with all backends of a Service.
func (w *world) podsOn(path *probe) (out []*pod) {
	to := path.to.Addr()
	for _, s := range w.running() {
		isBackend := to == s.clusterIP || s.resolves && to.String() == w.zone.family.dnsService
		out = append(out, filter(s.pods, func(p *pod) bool { return isBackend || p.space == path.from || slices.Contains(p.addrs, to) })...)
	}
	return out
}

// verdict reports whether a matrix lets the stream pass.
func (s *stream) verdict(m matrix) answer {
	c := s.path.call
	switch v := m.verdicts[c]; {
	case c.byName() && m.verdicts[c.lookup()].passes != yes: // the matrix does not say whether the address alone passes
		return unknown
	case v.split && s.second:
		return answerOf(v.passes == no)
	default:
		return v.passes
	}
}

// receive records the result of the latest exchange, and reports whether the next one may begin. A stream that is
// denied does not wait.
func (s *stream) receive() bool {
	if !s.waiting {
		return true
	}
	err := s.carrier.receive()
	if err == errPending {
		return !s.passes
	}
	if err == nil || err == errRetransmitted {
		s.answered++
	}
	s.waiting, s.fault = false, cmp.Or(s.fault, err)
	return true
}

// advance begins the next exchange, if the previous one is over.
func (s *stream) advance() {
	if s.ended || !s.receive() || s.passes && s.fault != nil {
		return
	}
	s.carrier.send()
	s.waiting = true
	s.exchanges++
	s.receive() // over a veth, most exchanges end within their system call
}

// awaitResults waits until the streams that should pass have the results of their exchanges.
func awaitResults(streams []*stream) {
	poll(longWait, func() bool {
		streams = filter(streams, func(s *stream) bool { return !s.receive() })
		return len(streams) == 0
	})
	for _, s := range streams {
		s.waiting, s.fault = false, cmp.Or(s.fault, errPending)
	}
}

// blockedAfter is how long a connection must deliver nothing to count as blocked. It includes the first retransmission.
const blockedAfter = 300 * time.Millisecond

// awaitEnds waits until connections are closed or silent. One that continues has no fault afterwards.
func awaitEnds(streams []*stream) {
	sent := map[*stream]time.Time{} // the exchanges without a result
	continues := func(s *stream) bool {
		if sent[s].IsZero() {
			s.carrier.send()
			sent[s] = time.Now()
		}
		isOverdue := time.Since(sent[s]) > blockedAfter

		s.fault = nil
		switch err := s.carrier.receive(); {
		case err == nil || err == errRetransmitted:
			delete(sent, s)
		case err != errPending || isOverdue:
			s.fault = err
		}
		return s.fault == nil
	}
	poll(longWait, func() bool {
		streams = filter(streams, continues)
		return len(streams) == 0
	})
}
