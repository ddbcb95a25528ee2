package story

import (
	"fmt"
	"slices"
	"strings"
)

// everydayVerbs are the commands whose results state the purpose of each command that they suggest.
var everydayVerbs = []string{"protect", "status", "alerts", "alerts show", "exposure", "allow", "deny", "undo", "mode", "quarantine", "policy apply"}

// adviceHolds is the part of law 15 about each command: the advice that it prints, and the advice that it follows.
// The step follow-advice adds packets, lines of several commands, and restarts.
func (k *checker) adviceHolds(t *turn) {
	c := t.command
	if c == nil || k.partitioned {
		return
	}
	for _, a := range k.advice {
		if len(a.parts()) == 1 && a.has(c) && c.writes() {
			k.adviceIsTrue(t, a)
		}
	}
	k.adviceIsStated(t, c)
}

// adviceIsStated checks the advice of a result without following it.
func (k *checker) adviceIsStated(t *turn, c *command) {
	list := k.adviceOf(c)
	for _, a := range list {
		k.require(t, "purpose", slices.Contains(purposes, a.Purpose), "%v: the purpose is unknown", a)
		k.require(t, "placeholder", a.Command != "" && !placeholder.MatchString(a.Command), "%v does not run as printed", a)
		k.require(t, "subject", len(a.Calls) > 0 || a.Purpose != "allow" && a.Purpose != "deny", "%v names no call", a)
		if c.verb == "protect" && a.Purpose == "allow" {
			k.blockedCallsStandAlone(t, a)
		}
	}

	if !slices.Contains(everydayVerbs, c.verb) {
		return
	}
	for _, line := range commandsIn("", c.document()) {
		words := advice{Command: line}.parts()[0]
		if words != nil && !placeholder.MatchString(line) {
			// The fields of a daemon lack the --namespace that the plugin repeats in its advice.
			inNamespace := parseCommand(slices.Concat(words, []string{"-n", c.project()}))
			isStated := slices.ContainsFunc(list, func(a advice) bool { return a.has(parseCommand(words)) || a.has(inNamespace) })
			k.require(t, "unstated", isStated, "the result suggests %q, and no advice states its purpose; it has %v", line, list)
		}
	}
}

// blockedCallsStandAlone requires that an advice which keeps a call that has passed, such as one of a trial, does not also
// admit a caller that was blocked.
func (k *checker) blockedCallsStandAlone(t *turn, a advice) {
	isStated := func(x call) bool { return x.port != lookup && k.states(a, x) }
	passed := filter(sortedCalls(k.observed), func(x call) bool { return isStated(x) && !k.blocked[x] })
	blocked := filter(sortedCalls(k.blocked), func(x call) bool { return isStated(x) && t.after.verdicts[x].passes == no })
	if len(a.Calls) > 1 && len(passed) > 0 {
		k.require(t, "admits-blocked", len(blocked) == 0, "%v keeps %v, and also allows %v, which was blocked", a, passed, blocked)
	}
}

// adviceIsTrue compares the purpose of an advice with a turn that has followed it. The turn has no command for a restart.
func (k *checker) adviceIsTrue(t *turn, a advice) {
	k.applied = true
	k.counts[purposeCounter(a.Purpose)]++
	f := following{k, t, a}
	if c := t.command; c != nil && k.team { // these are the words of the API server
		f.want("is-forbidden", !strings.Contains(c.stderr, " is forbidden: User "), "got %s", c.outcome())
	}

	switch a.Purpose {
	case "inspect", "record", "repair", "readmit":
		f.changesOnly(func(call) bool { return false })
		f.keepsModes(func(string) bool { return false })
	case "allow":
		f.decides(yes)
	case "deny":
		f.decides(no)
	case "undo":
		f.undoes()
	case "protect":
		f.keepsLearnedCalls()
		f.keepsModes(f.isSubject)
	case "restrict":
		f.staysWithSubjects()
		f.opensOnlyGranted()
	case "enforce":
		f.switches(no)
		f.setsMode(func(mode string) bool { return mode == "enforce" })
	case "open":
		f.switches(yes)
		f.setsMode(func(mode string) bool { return mode != "enforce" })
	case "quarantine":
		f.switches(no)
		f.cutsOff()
	case "release":
		f.switches(yes)
	case "apply":
		f.changesOnly(f.wasShown)
	case "restart":
		f.keepsLearnedCalls()
		f.keepsModes(func(string) bool { return false })
	}
}

// A following is a turn that has followed an advice.
type following struct {
	*checker
	t *turn
	a advice
}

// want is like [checker.require], and adds the advice to the failure.
func (f following) want(check string, holds bool, format string, args ...any) {
	f.require(f.t, f.a.Purpose+"-"+check, holds, "%s, after %v", fmt.Sprintf(format, args...), f.a)
}

// succeeded reports whether the command claims to have had its whole effect.
func (f following) succeeded() bool { return f.t.command == nil || f.t.command.code == 0 }

func (f following) isSubject(end string) bool { return f.isAbout(f.a, end) }

// changesOnly requires that the verdicts of all other calls stay.
func (f following) changesOnly(mayChange func(call) bool) {
	for _, x := range f.t.before.changed(f.t.after) {
		before, after := f.t.before.verdicts[x], f.t.after.verdicts[x]

		// A new policy can move the denial of a call from one end to the other.
		isSame := !before.allowed().differs(after.allowed()) && !before.passes.differs(after.passes)
		f.want("changes-other", isSame || mayChange(x), "%v changed from %v to %v", x, before, after)
	}
}

// changesOnlyTo requires that no call begins to pass if passes is no, and that none stops if it is yes.
func (f following) changesOnlyTo(passes answer) {
	for _, x := range f.t.before.changed(f.t.after) {
		before, after := f.t.before.verdicts[x], f.t.after.verdicts[x]
		f.want("reverses", !before.passes.differs(after.passes) || after.passes == passes, "%v changed from %v to %v", x, before, after)
	}
}

// keepsModes requires that the modes of all other services stay.
func (f following) keepsModes(mayChange func(id string) bool) {
	for _, id := range f.t.before.changedModes(f.t.after) {
		f.want("changes-mode", mayChange(id), "the mode of %s changed from %s to %s", id, f.t.before.modes[id], f.t.after.modes[id])
	}
}

// decides requires that the stated calls are allowed or denied, and no others.
func (f following) decides(allowed answer) {
	warned := f
	warned.a.Calls = slices.Concat(f.a.Calls, f.a.MayBlock)
	f.changesOnly(warned.dependsOnStated)
	f.changesOnlyTo(allowed)
	f.keepsModes(func(string) bool { return false })
	if !f.succeeded() {
		return
	}

	for _, x := range filter(sortedCalls(f.t.after.verdicts), func(x call) bool { return f.states(f.a, x) && f.isWithinReach(x) }) {
		v := f.t.after.verdicts[x]
		f.want("misses-call", !v.allowed().differs(allowed), "%v gets %v", x, v)
		if f.t.after.enforced(x) && !isName(x.server) { // a call to a name also needs its resolver
			f.want("misses-packets", !v.passes.differs(allowed), "%v gets %v", x, v)
		}
	}
}

// isWithinReach reports whether the user's rules decide a call. A team writes only its own end, below the cluster's rules.
func (f following) isWithinReach(x call) bool {
	isForeign := func(end string) bool { return isService(end) && !strings.HasPrefix(end, projects[0]+"/") }
	return !f.team || !isForeign(x.client) && !isForeign(x.server) && !f.isBeyondTeam(f.t.command.Effect, x)
}

// asCommand returns a command that names exactly one stated call.
func (c advisedCall) asCommand() *command {
	ports := fmt.Sprint(c.Port, "-", max(c.Port, c.EndPort))
	if c.Protocol == "lookup" {
		ports = c.Protocol
	}
	return parseCommand([]string{"allow", c.Client, c.Server, ports})
}

// states reports whether a call is among those of an advice. An address does not state the calls to its names.
func (p *player) states(a advice, x call) bool {
	return slices.ContainsFunc(a.Calls, func(c advisedCall) bool {
		return c.Protocol == x.protocol() && isName(c.Server) == isName(x.server) && p.names(c.asCommand(), x)
	})
}

// dependsOnStated reports whether a stated call is a call itself, the other half of a call to a name, or a query that it needs.
func (f following) dependsOnStated(x call) bool {
	return slices.ContainsFunc(f.a.Calls, func(c advisedCall) bool {
		isQuery := c.Port == dnsPort || c.Port == int(f.resolverPort())
		return f.related(c.asCommand(), x) || isQuery && isName(x.server) && f.includes(c.Client, "", x.client)
	})
}

// undoes requires that the stated change is reverted. The former verdicts are known only if none has changed since.
func (f following) undoes() {
	c := f.t.command
	if c.verb != "undo" || !f.succeeded() {
		return
	}
	f.want("other-change", c.Undone == f.a.Change, "change %d was undone, want %d", c.Undone, f.a.Change)

	made := find(f.generations, func(t *turn) bool {
		return t.command.host == c.host && slices.Equal(t.command.changes(), []int{f.a.Change})
	})
	if made != nil && made.after.same(f.t.before) && made.command == f.a.source {
		f.want("restores", made.before.same(f.t.after), "%v and the modes of %v are not as before the change",
			made.before.changed(f.t.after), made.before.changedModes(f.t.after))
	}
}

// keepsLearnedCalls requires that each observed call still passes.
func (f following) keepsLearnedCalls() {
	for _, x := range sortedCalls(f.a.learned) {
		before, after := f.t.before.verdicts[x], f.t.after.verdicts[x]
		isKept := before.passes != yes || after.passes != no || f.omitsBlockedName(f.t, x)
		f.want("blocks-"+f.kindOf(x), isKept, "%v passed, and now gets %v", x, after)
	}
}

// switches requires that only the calls of the stated services change, and only in one direction.
func (f following) switches(passes answer) {
	f.staysWithSubjects()
	f.changesOnlyTo(passes)
}

// staysWithSubjects requires that only the calls and the modes of the stated services change.
func (f following) staysWithSubjects() {
	resolver := find(f.services, func(s *service) bool { return s.resolves })
	f.changesOnly(func(x call) bool {
		return f.isSubject(x.client) || f.isSubject(x.server) || isName(x.server) && resolver != nil && f.isSubject(resolver.id)
	})
	f.keepsModes(f.isSubject)
}

// opensOnlyGranted requires that no call begins to pass, except one that the user has allowed, and the lookup that it needs.
// An answer allows the outside clients or the lookups that its question is about.
func (f following) opensOnlyGranted() {
	answers := strings.Join(f.t.command.flags["--answer"], " ")
	for _, x := range f.t.before.changed(f.t.after) {
		before, after := f.t.before.verdicts[x], f.t.after.verdicts[x]
		opens := before.passes == no && after.passes == yes
		isAllowed := slices.ContainsFunc(sortedCalls(f.granted), func(y call) bool { return y == x || y.byName() && y.lookup() == x })
		isAnswered := strings.Contains(answers, "published:") && !isService(x.client) || strings.Contains(answers, "lookups:") && isName(x.server)
		f.want("opens", !opens || isAllowed || isAnswered, "%v changed from %v to %v", x, before, after)
	}
}

// setsMode requires that the stated services have a mode that fits, if the command sets one. The end of the emergency
// switch and a trial set none.
func (f following) setsMode(fits func(mode string) bool) {
	if c := f.t.command; c.mode() == "" || !f.succeeded() || c.warnsOfSwitch() {
		return
	}
	for _, s := range f.subjectsOf(f.a) {
		f.want("misses-mode", fits(f.t.after.modes[s.id]), "%s has the mode %s", s.id, f.t.after.modes[s.id])
	}
}

// cutsOff requires that no connection of the stated services passes. The advice of an alert may spare other replicas.
func (f following) cutsOff() {
	for _, s := range f.subjectsOf(f.a) {
		for _, x := range sortedCalls(f.t.after.verdicts) {
			if x.touches(s.id) && x.isTCP() && len(s.pods) == 1 && f.succeeded() {
				f.want("misses-call", f.t.after.verdicts[x].passes != yes, "%v passes", x)
			}
		}
	}
}

// wasShown reports whether the result that printed the advice has an effect with the new verdict of a call.
func (f following) wasShown(x call) bool {
	var effects []effect
	if e := f.a.source.Effect; e != nil {
		effects = append(effects, *e)
	}
	for _, step := range f.a.source.Steps {
		effects = append(effects, step.Effect)
	}

	gains := f.t.after.verdicts[x].allowed() == yes
	return slices.ContainsFunc(effects, func(e effect) bool { return f.shows(e, x, "egress", gains) || f.shows(e, x, "ingress", gains) })
}
