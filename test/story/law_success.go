package story

import (
	"slices"
	"strings"
)

// successIsTrue is law 4.
func (k *checker) successIsTrue(t *turn) {
	if c := t.verifies; c != nil {
		for _, x := range sortedCalls(t.sent) {
			if c.denies() && !k.isBeyondTeam(c.Effect, x) || c.allows() && k.mustPass(c, x, t.after) {
				k.require(t, "packets-"+k.kindOf(x), t.sent[x] == c.allows(), "%v: the packets pass: %v, after exit code 0", x, t.sent[x])
			}
		}
	}

	switch c := t.command; {
	case c == nil || !c.writes() || k.partitioned:
	case c.code != 0 && c.stdout == "":
		k.require(t, "silent-change", t.before.same(t.after), "%v and the modes of %v changed; the output is only: %s",
			t.before.changed(t.after), t.before.changedModes(t.after), c.outcome())
	case c.decides() && c.code == 0:
		for _, x := range sortedCalls(t.after.verdicts) {
			if v := t.after.verdicts[x]; k.names(c, x) && (c.denies() && !k.isBeyondTeam(c.Effect, x) || c.allows() && k.mustPass(c, x, t.after)) {
				allowed := v.allowed()
				if x.byName() {
					allowed = both(allowed, t.after.verdicts[x.lookup()].egress)
				}
				k.require(t, "verdict-"+k.kindOf(x), !allowed.differs(answerOf(c.allows())), "%v gets %v after exit code 0", x, v)
			}
		}
	case c.verb == "mode" && c.code == 0:
		k.modeIsSet(t, c)
	case c.verb == "protect":
		k.answersAreTaken(t, c)
	}
}

// mustPass reports whether an allowed call has to pass. The output may name a limit instead, and a name needs its resolver.
func (k *checker) mustPass(c *command, x call, m matrix) bool {
	// The world is wider than a Deny rule for a part of it. That rule stays, and the output names it. A team cannot read a
	// cluster-wide rule, so its output only says that one may override the change for calls that were not recorded.
	isAnnounced := func(direction string) bool {
		return len(c.Notes) > 0 || k.isBeyondTeam(c.Effect, x) && k.isHiddenFromTeam(x, direction)
	}
	if !c.fromAlert() && (len(c.Notes) > 0 || k.team) && c.namesRange() && k.explain(x).isKeptOut(isAnnounced) {
		return false
	}
	if !isName(x.server) {
		return !k.team || !strings.HasPrefix(x.client, "ops/") && !strings.HasPrefix(x.server, "ops/") // a team writes only its end
	}
	if !c.fromAlert() && !isName(c.args[1]) && c.args[1] != "world" { // it names addresses, and says nothing about names
		return false
	}
	keepsList := slices.Contains(c.args, "world") && len(c.Notes) > 0 && m.verdicts[x.lookup()].egress != yes // the world is no name
	return k.reachesResolver(k.service(x.client)) == yes && !keepsList
}

// namesRange reports whether an end of a decision is a range or a pattern.
func (c *command) namesRange() bool {
	return slices.ContainsFunc(c.args[:2], func(word string) bool { return word == "world" || isRange(word) || strings.Contains(word, "*") })
}

// isKeptOut reports whether Deny rules match ends of a call, and an output has announced each of them.
func (x explanation) isKeptOut(isAnnounced func(direction string) bool) bool {
	byRule := map[string]bool{
		"egress":  x.Egress.Verdict == "deny" && x.Egress.Rule != "",
		"ingress": x.Ingress.Verdict == "deny" && x.Ingress.Rule != "",
	}
	denying := filter(directions, func(direction string) bool { return byRule[direction] })
	return len(denying) > 0 && len(filter(denying, isAnnounced)) == len(denying)
}

func (k *checker) modeIsSet(t *turn, c *command) {
	if s := k.named(c.subject(), c.project()); s != nil && s.shares != nil && len(s.pods) == 0 {
		return // only a running container shows whose network it shares, so this is the mode of a future service
	}

	// The emergency switch covers the modes that Kubernetes declares. The output has to name that limit and its remedy.
	if k.kubernetes && !c.has("--all") && k.switchIsOn() {
		k.require(t, "mode-under-switch", c.warnsOfSwitch(), "no warning names the emergency switch; got %q", c.Warnings)
		return
	}

	for _, s := range k.running() {
		// In Kubernetes, the mode of a namespace leaves the lower modes of single services alone.
		inProject := len(c.args) == 1 && s.project == c.project() && (!k.kubernetes || t.after.modes[s.id] == "enforce")
		named := k.includes(c.subject(), c.project(), s.id) || c.has("--all") || inProject
		if named && c.mode() != "default" {
			k.require(t, "mode", t.after.modes[s.id] == c.mode(), "%s has the mode %s after exit code 0", s.id, t.after.modes[s.id])
		}
	}
}

// warnsOfSwitch reports whether a warning has the command that lifts the emergency switch.
func (c *command) warnsOfSwitch() bool {
	return slices.ContainsFunc(c.Warnings, func(w string) bool { return strings.Contains(w, "bulkhead mode --lift") })
}

func (k *checker) answersAreTaken(t *turn, c *command) {
	for _, given := range c.flags["--answer"] {
		id, _, _ := strings.Cut(given, "=")
		ignored := slices.ContainsFunc(c.Questions, func(q question) bool { return q.Answer == "" && slices.Contains(k.spellingsOf(q, c.project()), id) })
		k.require(t, "answer", !ignored, "the question %s is still open", id)
	}
}

// spellingsOf returns the ID of a question with each spelling of its service, if the story knows that.
func (w *world) spellingsOf(q question, project string) (ids []string) {
	if s := w.named(q.Service, ""); s != nil {
		for _, name := range w.spellings(s, project) {
			ids = append(ids, strings.Replace(q.ID, q.Service, name, 1))
		}
	}
	return ids
}
