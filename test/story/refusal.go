package story

import (
	"slices"
	"strings"
)

// Two ports that no service calls and no policy names. They have the same verdicts unless a command has named one.
const refusedPort, besideRefusedPort = 7001, 7002

// allowUnused allows a call without trying it. By law 9, a preview then names a policy that would deny it.
func (p *player) allowUnused(args []string) {
	x := parseCall(args)
	if !slices.Contains(p.calls(), x) {
		return
	}
	t := p.runOnly(strings.Fields("allow "+x.String()+p.out()), false)

	isNew := t.before.verdicts[x].allowed() == no && t.after.verdicts[x].allowed() == yes
	if isNew && x.isTCP() && isService(x.server) && !p.wasTried(x) && !p.audited && !p.partitioned {
		p.checkOverride(t, x, "Deny", "breaks-planned")
	}
}

// refuseUnused allows a call that passes anyway, refuses it in a review, and protects its server. By law 9, a preview
// names a policy that would override either decision, and the server then treats the call as if it had never been allowed.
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

	project, _, _ := strings.Cut(x.server, "/")
	t := p.runOnly(strings.Fields("allow "+x.String()+p.out()), false)
	if t.command.code != 0 {
		return
	}
	if p.explain(x).verdict().allowed() == yes {
		p.checkOverride(t, x, "Deny", "breaks-planned")
	}

	var refusal *command
	words := strings.Fields("review refuse " + x.String())
	t = p.change("review refuse", func(*turn) {
		refusal = p.execute(words...)
		p.noteCommand(words, refusal)
	})
	p.undoable, p.generations = nil, nil // its JSON has no number for its change
	p.checkLaw(9, func(k *checker) { k.require(t, "refusal-recorded", refusal.code == 0, "got %s", refusal.outcome()) })
	if why := p.explain(x); why.verdict().allowed() == yes && !why.Ingress.Isolated {
		p.checkOverride(t, x, "Allow", "keeps-open")
	}

	p.finish([]string{project, "narrow"})
	got, want := p.explain(x).verdict().ingress, p.explain(beside).verdict().ingress
	p.checkLaw(9, func(k *checker) {
		k.require(t, "refusal-stays", !got.differs(want), "%v was refused; its server allows it: %s, and the next port: %s", x, got, want)
	})
}

// checkOverride previews a policy that isolates the server of a call, and has a rule with some action for its port. The
// preview must list a consequence for the call.
func (p *player) checkOverride(t *turn, x call, action, kind string) {
	project, _, _ := strings.Cut(x.server, "/")
	d := draft{world: &p.world, name: "override", project: project}
	rules := []object{{"action": action, "ports": tcp(x.port)}}
	writeFile(p.dir+"/override.json", toJSON(d.policy(object{"podSelector": d.selector(), "priority": 1, "ingress": rules})))

	words := strings.Fields("policy apply -f override.json --dry-run")
	preview := p.execute(words...)
	p.noteCommand(words, preview)
	isEnd := func(name, end string) bool { return name == end || p.includes(name, "", end) } // the command may have used a former name
	listed := slices.ContainsFunc(preview.Consequences, func(q consequence) bool {
		return q.Kind == kind && q.Call.Port == x.port && isEnd(q.Call.Client, x.client) && isEnd(q.Call.Server, x.server)
	})
	p.checkLaw(9, func(k *checker) {
		k.require(t, kind, listed, "a rule with the action %s overrides the decision on %v; got the consequences %v", action, x, preview.Consequences)
	})
}
