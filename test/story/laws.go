package story

import (
	"slices"
	"strings"
)

// A law is checked after each turn. It calls [judge.require] only where it applies.
type law struct {
	text  string
	check func(j *judge, t *turn)
}

// laws are numbered from 1. The longer checks have a file each.
var laws = []law{
	{"explain, exposure, and the words enforced, closed and restricted agree with the packets", (*judge).outputsAgree},
	{"a command changes the matrix by exactly the gains and losses that it printed", (*judge).effectIsExact},
	{"undo restores the matrix, and a following protect does not change that", (*judge).undoRestores},
	{"exit code 0 means that every argument took effect; otherwise the output says what was applied", (*judge).successIsTrue},
	{"every printed command runs as printed, and every printed name is accepted", (*judge).commandsRun},
	{"following next ends, with all services enforced or with an open question", (*judge).denialsAreListed},
	{"an observed call that nobody refused keeps passing through every event", (*judge).observedCallsPass},
	{"a release that passes simulate --strict breaks no declared call, and opens nothing", (*judge).releaseIsSafe},
	{"a confirmed change stays until another reverts it, or an alert says that it was lost", (*judge).changesStay},
	{"with -n, a command reads and changes only that project, and the other end of a named call", (*judge).staysInProject},
}

// undoRestores is law 3.
func (j *judge) undoRestores(t *turn) {
	if c := j.reverted(t); c != nil && len(c.numbers) <= 1 && !j.partitioned {
		// Since then, events may have changed what the matrix knows. A change of several steps is undone in part by now.
		if len(c.command.changes()) > 1 || t.before.same(c.after) {
			for _, x := range c.before.changed(t.after) {
				j.require(t, "restores", false, "%v: got %v, want %v as before %q", x, t.after.verdicts[x], c.before.verdicts[x], c.verb)
			}
			modes := c.before.changedModes(t.after)
			j.require(t, "restores-modes", len(modes) == 0, "got the modes %v, want %v as before %q", t.after.modes, c.before.modes, c.verb)
		}
	}

	if t.verb == "protect" {
		for _, x := range sortedCalls(j.undone) {
			j.require(t, "stays-undone", t.after.verdicts[x].passes != yes, "%v passes again, want it blocked as after the undo", x)
		}
	}
}

// commandsRun is law 5.
func (j *judge) commandsRun(t *turn) {
	c := t.command
	if c == nil || j.partitioned {
		return
	}
	runs := c.code != exitError && c.code != exitUsage
	if c.fresh {
		j.require(t, "printed-command", runs && (c.code != exitRefused || !c.decides() && c.verb != "undo"), "got %s", c.outcome())
		return
	}

	// These may rightly fail: the change, question, alert or finding is gone, it is what they report, or closing would break a call.
	if c.verb == "undo" || c.verb == "policy simulate" || c.verb == "alerts show" || c.has("--answer") || c.has("--close") || c.decides() && c.fromAlert() {
		return
	}
	for _, word := range c.args {
		s := j.named(word, c.project())
		switch {
		case s != nil && s.shares != nil && len(s.pods) > 0:
			j.require(t, "shared-network", runs || strings.Contains(c.stderr, s.shares.name), "got %s, want it to use or name %s", c.outcome(), s.shares.id)
			return
		case s == nil && isService(word) && !strings.ContainsAny(word, "0123456789"), s != nil && !j.isKnown(s):
			return
		}
	}
	if project := c.project(); project == "" || slices.ContainsFunc(j.running(), func(s *service) bool { return s.project == project }) {
		j.require(t, "known-names", runs, "got %s", c.outcome())
	}
}

// isKnown reports whether Bulkhead has to know a service: it runs, or it is a job whose calls were observed.
func (j *judge) isKnown(s *service) bool {
	observed := slices.ContainsFunc(sortedCalls(j.observed), func(c call) bool { return c.touches(s.id) })
	return len(s.pods) > 0 && !j.team || observed && (s.job || len(s.pods) > 0)
}

// checkRound is the part of law 6 about the runs of protect that follow each other.
func (j *judge) checkRound(t *turn, round int, ended bool) {
	c := t.command
	j.require(t, "ends", round < maxRounds, "protect still takes steps after %d runs", round)
	if !ended || c.Done || c.code == exitError {
		return
	}

	waits := slices.ContainsFunc(c.listed(), func(s listedService) bool { return len(s.Blockers)+len(s.Narrowing) > 0 })
	asks := slices.ContainsFunc(c.Questions, func(q question) bool { return q.Answer == "" })
	patches := slices.ContainsFunc(c.Steps, func(s protectStep) bool { return s.Patch != "" })
	j.require(t, "says-why", waits || asks || patches, "protect is not done, takes no step and waits for nothing; got %s", c.outcome())
}

// denialsAreListed is the part of law 6 about each run: a blocked call is an open question.
func (j *judge) denialsAreListed(t *turn) {
	c := t.command
	const maxListed = 5 // for each client
	if c == nil || !c.plainProtect() || c.stdout == "" || len(c.args) > 0 || j.audited || len(j.blocked) > maxListed {
		return
	}
	for _, x := range sortedCalls(j.blocked) {
		stillBlocked := t.before.verdicts[x].passes == no && t.after.verdicts[x].passes == no
		if !x.inProject(c.project()) || !stillBlocked || !isService(x.client) || x.port == dnsPort {
			continue
		}
		if isName(x.server) {
			if v := t.after.verdicts[x.lookup()]; v.egress == no || v.passes == yes && x.byName() {
				j.require(t, "lists-denied-names", strings.Contains(c.stdout, x.server), "%v is blocked, and protect does not list it", x)
			}
			continue
		}
		listed := slices.ContainsFunc(c.Denials, func(e edge) bool {
			return e.Port == x.port && j.includes(e.Client, "", x.client) && j.includes(e.Server, "", x.server)
		})
		j.require(t, "lists-denials", listed, "%v is blocked, and protect does not list it", x)
	}
}

// observedCallsPass is law 7.
func (j *judge) observedCallsPass(t *turn) {
	if t.refused != nil {
		j.require(t, "container-starts", false, "%v", t.refused)
	}
	for _, x := range sortedCalls(j.observed) {
		passed, sent := t.sent[x]
		v := t.after.verdicts[x]
		j.require(t, "passes-"+j.kindOf(x), v.passes != no && (passed || !sent || v.passes == unknown), "%v passed before, and now gets %v", x, v)
	}
}

// kindOf classifies a call, so that the signatures of unrelated faults differ.
func (w *world) kindOf(c call) string {
	client := w.service(c.client)
	switch {
	case c.port == lookup:
		return "lookup"
	case c.port == dnsPort:
		return "upstream"
	case c.server == aliasName:
		return "alias"
	case isName(c.server):
		return "name"
	case client == nil || !isService(c.server):
		return "address"
	case client.job:
		return "job"
	}
	return "service"
}

// releaseIsSafe is law 8.
func (j *judge) releaseIsSafe(t *turn) {
	if t.release == nil {
		return
	}
	for _, x := range j.declared {
		// A Compose file names the project's calls. In Kubernetes, the labels stay, and with them every call.
		declares := !j.compose && !t.release.warned || slices.Contains(t.release.kept, x)
		if declares && t.before.verdicts[x].passes == yes || slices.Contains(t.release.calls, x) {
			j.require(t, "breaks-"+j.kindOf(x), t.after.verdicts[x].passes != no, "%v gets %v after the release", x, t.after.verdicts[x])
		}
	}
	for _, x := range t.before.changed(t.after) {
		opens := t.before.verdicts[x].passes == no && t.after.verdicts[x].passes == yes
		j.require(t, "opens-"+j.kindOf(x), !opens, "%v was blocked, and passes after the release", x)
	}
}

// changesStay is law 9.
func (j *judge) changesStay(t *turn) {
	if j.partitioned {
		return
	}
	for _, x := range sortedCalls(j.confirmed) {
		got, wanted := t.after.verdicts[x].allowed(), j.confirmed[x]
		if got.differs(wanted) && t.verb == "heal" && j.lossIsReported() {
			delete(j.confirmed, x)
			continue
		}
		check := map[answer]string{yes: "allow-stays", no: "deny-stays"}[wanted]
		j.require(t, check, !got.differs(wanted), "%v: got allowed: %s, but a command confirmed: %s", x, got, wanted)
	}

	// No event changes a permission, except for what it is about.
	if t.command != nil || t.sent != nil || t.rewrites || t.release != nil || t.verb == "heal" {
		return
	}
	for _, x := range t.before.changed(t.after) {
		before, after := t.before.verdicts[x], t.after.verdicts[x]
		same := !before.allowed().differs(after.allowed()) || x.server == t.moved || x.port == dnsPort
		j.require(t, "event-changes-"+j.kindOf(x), same, "%v: got %v, want %v as before", x, after, before)
	}
	j.require(t, "event-changes-modes", len(t.before.changedModes(t.after)) == 0, "got the modes %v, want %v as before", t.after.modes, t.before.modes)
}

// lossIsReported reports whether a host has an alert about the cluster's state.
func (j *judge) lossIsReported() bool {
	return poll(longWait, func() bool {
		return slices.ContainsFunc(j.hosts, func(h *host) bool {
			return slices.ContainsFunc(h.alerts(), func(a alert) bool { return a.Kind == "cluster" || a.Kind == "state" })
		})
	})
}

// staysInProject is law 10.
func (j *judge) staysInProject(t *turn) {
	c := t.command
	if c == nil || c.project() == "" || j.partitioned {
		return
	}
	project := c.project()
	for _, x := range t.before.changed(t.after) {
		viaResolver := isName(x.server) && slices.ContainsFunc(j.services, func(s *service) bool { return s.resolves && s.project == project })
		j.require(t, "changes", x.inProject(project) || viaResolver, "%v: got %v, want %v as before", x, t.after.verdicts[x], t.before.verdicts[x])
	}

	lists := c.plainProtect() || c.verb == "exposure" || c.verb == "mode"
	if !lists || len(c.args) > 0 || c.stdout == "" {
		return
	}
	var listed []*service
	for _, row := range c.listed() {
		if s := j.named(row.name(), ""); s != nil {
			j.require(t, "lists-others", s.project == project, "it lists %s", row.name())
			listed = append(listed, s)
		}
	}
	for _, s := range j.running() {
		if s.project == project && j.isKnown(s) {
			j.require(t, "lists-own", slices.Contains(listed, s), "it does not list %s", s.id)
		}
	}
}
