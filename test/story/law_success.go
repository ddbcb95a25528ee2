package story

import (
	"slices"
	"strings"
)

// successIsTrue is law 4.
func (j *judge) successIsTrue(t *turn) {
	if c := t.verifies; c != nil {
		for _, x := range sortedCalls(t.sent) {
			if c.denies() || j.mustPass(c, x, t.after) {
				j.require(t, "packets-"+j.kindOf(x), t.sent[x] == c.allows(), "%v: the packets pass: %v, after exit code 0", x, t.sent[x])
			}
		}
	}

	switch c := t.command; {
	case c == nil || !c.writes() || j.partitioned:
	case c.code != 0 && c.stdout == "":
		j.require(t, "silent-change", t.before.same(t.after), "%v and the modes of %v changed; the output is only: %s",
			t.before.changed(t.after), t.before.changedModes(t.after), c.outcome())
	case c.decides() && c.code == 0:
		for _, x := range sortedCalls(t.after.verdicts) {
			if v := t.after.verdicts[x]; j.names(c, x) && (c.denies() || j.mustPass(c, x, t.after)) {
				allowed := v.allowed()
				if x.byName() {
					allowed = both(allowed, t.after.verdicts[x.lookup()].egress)
				}
				j.require(t, "verdict-"+j.kindOf(x), !allowed.differs(answerOf(c.allows())), "%v gets %v after exit code 0", x, v)
			}
		}
	case c.verb == "mode" && c.code == 0:
		j.modeIsSet(t, c)
	case c.verb == "protect":
		j.answersAreTaken(t, c)
	}
}

// mustPass reports whether an allowed call has to pass. The output may name a limit instead, and a name needs its resolver.
func (j *judge) mustPass(c *command, x call, m matrix) bool {
	if !isName(x.server) {
		return !j.team || !strings.HasPrefix(x.client, "ops/") && !strings.HasPrefix(x.server, "ops/") // a team writes only its end
	}
	if !c.fromAlert() && !isName(c.args[1]) && c.args[1] != "world" { // it names addresses, and says nothing about names
		return false
	}
	return j.reachesResolver(j.service(x.client)) == yes && (len(c.Notes) == 0 || m.verdicts[x.lookup()].egress == yes)
}

func (j *judge) modeIsSet(t *turn, c *command) {
	for _, s := range j.running() {
		// In Kubernetes, the mode of a namespace leaves those of single services alone.
		named := j.includes(c.args[0], c.project(), s.id) || len(c.args) == 1 && s.project == c.project() && !j.kubernetes
		if named && c.mode() != "default" {
			j.require(t, "mode", t.after.modes[s.id] == c.mode(), "%s has the mode %s after exit code 0", s.id, t.after.modes[s.id])
		}
	}
}

func (j *judge) answersAreTaken(t *turn, c *command) {
	for _, given := range c.flags["--answer"] {
		id, _, _ := strings.Cut(given, "=")
		ignored := slices.ContainsFunc(c.Questions, func(q question) bool {
			s := j.named(q.Service, "")
			return q.Answer == "" && s != nil && slices.ContainsFunc(j.spellings(s, ""), func(name string) bool {
				return strings.Replace(q.ID, q.Service, name, 1) == id
			})
		})
		j.require(t, "answer", !ignored, "the question %s is still open", id)
	}
}
