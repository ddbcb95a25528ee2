package story

import (
	"fmt"
	"net/netip"
	"slices"
)

// An address among those of the pods that no pod is known to have had may be that of an ended job. The matrix has no cell
// for it, so its calls have a step of their own.

// unusedSlot is the last part of that address.
const unusedSlot = 250

// meetUnidentified calls a service from such an address, and follows protect to its end with an answer about that client.
func (p *player) meetUnidentified(args []string) {
	s, answer := p.service(args[0]), args[1]
	if s == nil || len(s.pods) == 0 || s.shares != nil || p.partitioned {
		return
	}
	if p.ownNetwork { // the pods would look for the address on the engine's bridge, and never reply
		return
	}
	source := netip.MustParseAddr(fmt.Sprintf(p.zone.family.pods, s.host.number, unusedSlot))
	p.outside.ip("addr replace " + source.String() + " dev lo")
	x := call{source.String(), s.id, dataPort}

	if _, passed := p.callAsUnidentified(x); !passed {
		return
	}
	p.unidentified = append(p.unidentified, x)
	poll(longWait, func() bool { return slices.ContainsFunc(p.recorded(), p.isEdgeOf(x)) })
	p.finish([]string{s.project, answer})

	// A policy that admits every outside client admits this one too.
	t, passed := p.callAsUnidentified(x)
	admitsOthers := p.explain(call{p.zone.family.stranger, s.id, dataPort}).verdict().passes != no
	p.checkLaw(4, func(k *checker) {
		k.require(t, "answer-unidentified", passed == (answer == "addresses" || admitsOthers), "%v passes: %t, after the answer %s", x, passed, answer)
	})
}

// unidentifiedVerdicts returns the cells that the matrix lacks, for the calls that have passed and whose servers run.
func (p *player) unidentifiedVerdicts() map[call]verdict {
	verdicts := map[call]verdict{}
	for _, x := range p.unidentified {
		if s := p.service(x.server); s != nil && len(s.pods) > 0 {
			verdicts[x] = p.explain(x).verdict()
		}
	}
	return verdicts
}

// callAsUnidentified makes the call. Law 1 requires that explain agrees with the packets.
func (p *player) callAsUnidentified(x call) (t *turn, passed bool) {
	p.matrix()
	want := p.explain(x).verdict().passes
	attempt := p.connections(x)[0]
	attempt.expected = want == yes
	t = p.turn("unidentified", func(t *turn) {
		sendProbes([]*probe{attempt})
		t.after = t.before
	})
	p.note("  # %v passes: %t", x, attempt.passed)
	p.checkLaw(1, func(k *checker) {
		k.require(t, "packets-from-unidentified", !want.differs(answerOf(attempt.passed)), "%v: explain says that it passes: %s", x, want)
	})
	return t, attempt.passed
}
