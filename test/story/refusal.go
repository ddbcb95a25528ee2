package story

import (
	"slices"
	"strings"
)

// Two ports that no service calls and no policy names. They have the same verdicts unless a command has named one.
const refusedPort, besideRefusedPort = 7001, 7002

// refuseUnused allows a call that passes anyway, refuses it in a review, and protects its server. By law 9, the server
// then treats the call as if it had never been allowed.
func (p *player) refuseUnused(args []string) {
	x, beside := call{args[0], args[1], refusedPort}, call{args[0], args[1], besideRefusedPort}
	runs := func(id string) bool { return slices.Contains(p.running(), p.service(id)) }
	if !runs(x.client) || !runs(x.server) || p.partitioned || p.temporary || p.explain(beside).verdict().allowed() != yes {
		return
	}

	// Review lists only a call that has a decision, which it gets if one of its ends is open.
	if why := p.explain(x); why.Egress.Isolated && why.Ingress.Isolated {
		return
	}

	if p.runOnly(strings.Fields("allow "+x.String()+p.out()), false).command.code != 0 {
		return
	}
	refuse := strings.Fields("review refuse " + x.String())
	t := p.change("review refuse", func(*turn) { p.noteCommand(refuse, p.execute(refuse...)) })
	p.history, p.generations = nil, nil // its JSON has no number for its change

	project, _, _ := strings.Cut(x.server, "/")
	p.finish([]string{project, "narrow"})
	got, want := p.explain(x).verdict().ingress, p.explain(beside).verdict().ingress
	p.checkLaw(9, func(k *checker) {
		k.require(t, "refusal-stays", !got.differs(want), "%v was refused; its server allows it: %s, and the next port: %s", x, got, want)
	})
}
