package story

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
)

// A law is checked after each turn. It calls [checker.require] only where it applies.
type law struct {
	text  string
	check func(k *checker, t *turn)
}

// laws are numbered from 1. The longer checks have a file each.
var laws = []law{
	{"explain, exposure, and the words enforced, closed and restricted agree with the packets", (*checker).outputsAgree},
	{"a command changes the matrix by exactly the gains and losses that it printed", (*checker).effectIsExact},
	{"undo restores the matrix, and a following protect does not change that", (*checker).undoRestores},
	{"exit code 0 means that every argument took effect; otherwise the output says what was applied", (*checker).successIsTrue},
	{"every printed command runs as printed, and every printed name is accepted", (*checker).commandsRun},
	{"following next ends, with all services enforced or with an open question", (*checker).protectLeadsOn},
	{"an observed call that nobody refused keeps passing through every event", (*checker).observedCallsPass},
	{"a release that passes simulate --strict breaks no declared call, and opens nothing", (*checker).releaseIsSafe},
	{"a confirmed change stays until another reverts it, or an alert says that it was lost", (*checker).changesStay},
	{"with -n, a command reads and changes only that project, and the other end of a named call", (*checker).staysInProject},
	{"during a step, a call whose verdict stays never gets the other one, a revoked connection ends, and no alert blames a container", (*checker).hasNoThirdState},
	{"every call and change is in the history as it happened, or in a stated gap", (*checker).historyIsTrue},
	{"after a node is added, replaced or lost, every command decides as before, or states a gap of that node", func(*checker, *turn) {}}, // see law_nodes.go
	{"a quarantine opens nothing, and holds at both ends", func(*checker, *turn) {}},                                                     // see quarantine.go
	{"a suggested command changes the matrix by what its suggestion states; after a suggested restart, all calls still pass", (*checker).adviceHolds},
	{"if another tool lets a forbidden call pass, one alert reports it, and its command restores the matrix", func(*checker, *turn) {}}, // see law_losses.go
}

// undoRestores is law 3.
func (k *checker) undoRestores(t *turn) {
	if c := k.reverted(t); c != nil && len(c.numbers) <= 1 && !k.partitioned {
		// Since then, events may have changed what the matrix knows. A change of several steps is undone in part by now.
		if len(c.command.changes()) > 1 || t.before.same(c.after) {
			for _, x := range c.before.changed(t.after) {
				k.require(t, "restores", false, "%v: got %v, want %v as before %q", x, t.after.verdicts[x], c.before.verdicts[x], c.verb)
			}
			modes := c.before.changedModes(t.after)
			k.require(t, "restores-modes", len(modes) == 0, "got the modes %v, want %v as before %q", t.after.modes, c.before.modes, c.verb)
		}
	}

	if t.verb == "protect" {
		for _, x := range sortedCalls(k.undone) {
			k.require(t, "stays-undone", t.after.verdicts[x].passes != yes, "%v passes again, want it blocked as after the undo", x)
		}
	}
}

// commandsRun is law 5.
func (k *checker) commandsRun(t *turn) {
	k.folderApplies(t)

	c := t.command
	if c == nil || k.partitioned {
		return
	}
	runs := c.code != exitError && c.code != exitUsage
	if c.fresh {
		mayRefuse := !c.decides() && c.verb != "undo" || k.meetsDeniedAddress(t)
		k.require(t, "printed-command", runs && (c.code != exitRefused || mayRefuse), "got %s", c.outcome())
		return
	}

	// These may rightly fail: the change, question, alert, policy or finding is gone, it is what they report, or closing would break a call.
	if c.verb == "undo" || c.verb == "policy rollback" && len(c.args) == 0 || c.verb == "policy simulate" || c.verb == "alerts show" || c.verb == "policy delete" ||
		c.has("--answer") || c.has("--close") || c.decides() && c.fromAlert() {
		return
	}
	if project := c.project(); project != "" && !slices.ContainsFunc(k.running(), func(s *service) bool { return s.project == project && k.isKnown(s) }) {
		return
	}
	for _, word := range c.args {
		s := k.named(word, c.project())
		switch {
		case s != nil && s.shares != nil && len(s.pods) > 0:
			k.require(t, "shared-network", runs || strings.Contains(c.stderr, s.shares.name), "got %s, want it to use or name %s", c.outcome(), s.shares.id)
			return
		case s == nil && isService(word) && !strings.ContainsAny(word, "0123456789"), s != nil && !k.isKnown(s):
			return
		}
	}
	k.require(t, "known-names", runs, "got %s; either a name was refused, or the story has a typo", c.outcome())
}

// meetsDeniedAddress reports whether a command allows a name whose lookup is denied, and whose address a Deny rule
// covers. The alert that printed it knows no address, and the rule is the user's to edit.
func (k *checker) meetsDeniedAddress(t *turn) bool {
	c := t.command
	return c.allows() && len(c.Obstacles) > 0 && slices.ContainsFunc(k.calls(), func(x call) bool {
		if !x.byName() || !k.names(c, x) || t.before.verdicts[x.lookup()].egress != no {
			return false
		}
		addr, _ := k.zone.resolve(x.server)
		why := k.explain(call{x.client, addr.String(), x.port}).Egress
		return why.Verdict == "deny" && why.Rule != ""
	})
}

// isKnown reports whether Bulkhead has to know a service: it runs, or it is a job whose calls were observed.
func (k *checker) isKnown(s *service) bool {
	observed := slices.ContainsFunc(sortedCalls(k.observed), func(c call) bool {
		return c.touches(s.id) && (!k.team || c.inProject(projects[0]))
	})
	return len(s.pods) > 0 && !k.team || observed && (s.job || len(s.pods) > 0)
}

// checkRound is the part of law 6 about the runs of protect that follow each other.
func (k *checker) checkRound(t *turn, round int, ended bool) {
	c := t.command
	k.require(t, "ends", round < maxRounds, "protect still takes steps after %d runs", round)
	if !ended || c.Done || c.code == exitError || c.code == exitRefused && k.switchIsOn() {
		return
	}

	waits := slices.ContainsFunc(c.listed(), func(s listedService) bool { return len(s.Blockers)+len(s.Narrowing) > 0 })
	asks := slices.ContainsFunc(c.Questions, func(q question) bool { return q.Answer == "" })
	patches := slices.ContainsFunc(c.Steps, func(s protectStep) bool { return s.Patch != "" })
	// Only its owner can narrow the policy of a chart, which is not in the folder.
	leftToOwner := k.outsideFolder[c.project()] && slices.ContainsFunc(c.Waits, func(w wait) bool { return w.Answer != "" })
	// No rule can be generated for a service without a call.
	lacksEvidence := slices.ContainsFunc(c.Questions, func(q question) bool {
		s := k.named(q.Service, "")
		isIdle := s != nil && !slices.ContainsFunc(sortedCalls(k.lastUsed), func(x call) bool { return x.touches(s.id) })
		return isIdle && slices.ContainsFunc(c.Waits, func(w wait) bool { return slices.Contains(k.spellingsOf(q, c.project()), w.Answer) })
	})
	k.require(t, "says-why", waits || asks || patches || leftToOwner || lacksEvidence, "protect is not done, takes no step and waits for nothing; got %s", c.outcome())
}

// protectLeadsOn is the part of law 6 about each run.
func (k *checker) protectLeadsOn(t *turn) {
	k.denialsAreListed(t)
	if t.verb == "protect" {
		k.triesBeforeEnforcing(t, t.command.Steps)
	}
}

// maxListed is the number of denials that protect lists for each client.
const maxListed = 5

// denialsAreListed requires that a blocked call is an open question.
func (k *checker) denialsAreListed(t *turn) {
	c := t.command
	if c == nil || !c.plainProtect() || c.stdout == "" || len(c.args) > 0 || k.audited || len(k.blocked) > maxListed {
		return
	}
	k.deniedNamesAreSettled(t)
	for _, x := range sortedCalls(k.blocked) {
		stillBlocked := t.before.verdicts[x].passes == no && t.after.verdicts[x].passes == no
		if !x.inProject(c.project()) || !stillBlocked || !isService(x.client) || x.isQuery() && x.port != lookup {
			continue
		}
		if isName(x.server) {
			wasRead := k.reachesResolver(k.service(x.client)) == yes // a query for a resolver that is gone may never be sent
			if v := t.after.verdicts[x.lookup()]; v.egress == no && wasRead || v.passes == yes && x.byName() {
				k.require(t, "lists-denied-names", strings.Contains(c.stdout, x.server), "%v is blocked, and protect does not list it", x)
			}
			continue
		}
		k.require(t, "lists-denials", slices.ContainsFunc(c.Denials, k.isEdgeOf(x)), "%v is blocked, and protect does not list it", x)
	}
}

// deniedNamesAreSettled requires that protect does not ask about the lookup of a name whose recorded call the user has denied.
func (k *checker) deniedNamesAreSettled(t *turn) {
	for _, x := range sortedCalls(k.confirmed) {
		by := k.decidedBy[x]
		if !x.byName() || k.confirmed[x] != no || k.team || by.fromAlert() || by.args[1] != x.server || !slices.ContainsFunc(by.Edges, k.isEdgeOf(x)) {
			continue
		}
		asks := slices.ContainsFunc(t.command.Denials, func(e edge) bool {
			return e.Protocol == "lookup" && e.Server == x.server && k.includes(e.Client, "", x.client)
		})
		k.require(t, "denied-name-is-settled", !asks, "%v was denied, and protect asks about its lookup", x)
	}
}

// observedCallsPass is law 7.
func (k *checker) observedCallsPass(t *turn) {
	if t.refused != nil {
		k.require(t, "container-starts", false, "%v", t.refused)
	}
	k.upstreamsGetRules(t)
	k.resolversStayWhole(t)
	k.webhookStaysReachable(t)
	for _, x := range sortedCalls(k.observed) {
		passed, sent := t.sent[x]
		v := t.after.verdicts[x]
		k.require(t, "passes-"+k.kindOf(x), v.passes != no && (passed || !sent || v.passes == unknown), "%v passed before, and now gets %v", x, v)

		if c := t.command; c != nil && t.before.verdicts[x].passes == yes && v.passes == yes && !k.isNamedGap(t, x, false) {
			k.require(t, "no-gap", c.interrupted[x] == "", "%v passes before and after the command, but not after its %s", x, c.interrupted[x])
		}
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
	case c.isEcho():
		return "datagram"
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
func (k *checker) releaseIsSafe(t *turn) {
	if t.release == nil {
		return
	}
	for _, x := range k.declared {
		// A Compose file names the project's calls. In Kubernetes, the labels stay, and with them every call.
		declares := !k.compose && !t.release.warned || slices.Contains(slices.Concat(t.release.kept, t.release.queries, t.release.named), x)
		staysRefused := k.refused[x] && t.before.verdicts[x].passes == no // the check lists it as a hint
		if declares && t.before.verdicts[x].passes == yes || slices.Contains(t.release.calls, x) && !staysRefused {
			k.require(t, "breaks-"+k.kindOf(x), t.after.verdicts[x].passes != no, "%v gets %v after the release", x, t.after.verdicts[x])
		}
	}
	for _, x := range t.before.changed(t.after) {
		opens := t.before.verdicts[x].passes == no && t.after.verdicts[x].passes == yes

		// The rules for a new name apply once a pod has it. They include the resolver that its "dns" setting declares.
		lackedResolver := k.compose && x.client == t.release.service.id && isName(x.server) && t.before.verdicts[x].allowed() == yes
		meant := t.release.ruled && (slices.Contains(t.release.kept, x) || lackedResolver)

		// The user may have started a trial for the new name, which opens the calls from and to it.
		s := t.release.service
		newName := s.project + "/" + t.release.name
		inTrial := newName != s.id && k.trials[newName] && x.touches(s.id)
		k.require(t, "opens-"+k.kindOf(x), !opens || meant || inTrial, "%v was blocked, and passes after the release", x)
	}
}

// rulesAreDeclared is the part of law 8 about the turn that applies the rules that were written for a release.
func (k *checker) rulesAreDeclared(t *turn, r *release) {
	declared := slices.Concat(r.calls, r.kept, r.queries)
	for _, x := range t.before.changed(t.after) {
		opens := t.before.verdicts[x].allowed() == no && t.after.verdicts[x].allowed() == yes
		isNeeded := func(c call) bool { return c == x || c.byName() && c.lookup() == x }
		isSetting := x.port == dnsPort && x.server == k.resolver.String() // every workload of a release names that resolver
		k.require(t, "rules-open-"+k.kindOf(x), !opens || isSetting || slices.ContainsFunc(declared, isNeeded),
			"%v was denied, and the rules for the release allow it", x)
	}
}

// changesStay is law 9.
func (k *checker) changesStay(t *turn) {
	if k.partitioned {
		return
	}
	for _, x := range sortedCalls(k.confirmed) {
		got, wanted := t.after.verdicts[x].allowed(), k.confirmed[x]
		if got.differs(wanted) && t.verb == "heal" && k.lossIsReported(k.decidedBy[x]) {
			delete(k.confirmed, x)
			continue
		}
		check := map[answer]string{yes: "allow-stays", no: "deny-stays"}[wanted]
		k.require(t, check, !got.differs(wanted), "%v: got allowed: %s, but a command confirmed: %s", x, got, wanted)
	}

	for _, x := range sortedCalls(k.deferred) {
		switch v, runs := t.after.verdicts[x]; {
		case !runs || t.verb != "protect":
		case k.deferred[x] == yes:
			k.require(t, "early-allow-stays", v.allowed() != no, "%v was allowed before protect, and now gets %v", x, v)
		case k.explain(x).Egress.Isolated:
			k.require(t, "early-deny-stays", v.egress != yes, "%v was denied, and the first policy of its client allows it", x)
		}
	}

	for id, mode := range t.after.modes {
		if former := k.stoppedIn[id]; former != "" && t.before.modes[id] == "" {
			k.require(t, "mode-stays", mode == former, "%s had the mode %s when it stopped, and starts in mode %s", id, former, mode)
		}
	}

	// No event changes a permission, except for what it is about.
	if t.command != nil || t.sent != nil || t.rewrites || t.release != nil || t.verb == "heal" {
		return
	}
	for _, x := range t.before.changed(t.after) {
		before, after := t.before.verdicts[x], t.after.verdicts[x]
		same := !before.allowed().differs(after.allowed()) || x.server == t.moved || x.port == dnsPort
		k.require(t, "event-changes-"+k.kindOf(x), same, "%v: got %v, want %v as before", x, after, before)
	}
	k.require(t, "event-changes-modes", len(t.before.changedModes(t.after)) == 0, "got the modes %v, want %v as before", t.after.modes, t.before.modes)
}

// lossIsReported reports whether a host has an alert about a policy that a command has edited.
func (k *checker) lossIsReported(c *command) bool {
	isAboutEdit := func(a alert) bool {
		return a.Kind == "cluster" && slices.ContainsFunc(c.Edits, func(e edit) bool { return mentions(a.text, path.Join(e.Namespace, e.Name)) })
	}
	return poll(longWait, func() bool {
		return slices.ContainsFunc(k.hosts, func(h *host) bool {
			return slices.ContainsFunc(h.alerts(), isAboutEdit)
		})
	})
}

// staysInProject is law 10.
func (k *checker) staysInProject(t *turn) {
	c := t.command
	if c == nil || c.project() == "" || k.partitioned {
		return
	}
	project := c.project()
	for _, x := range t.before.changed(t.after) {
		viaResolver := isName(x.server) && slices.ContainsFunc(k.services, func(s *service) bool { return s.resolves && s.project == project })
		k.require(t, "changes", x.inProject(project) || viaResolver, "%v: got %v, want %v as before", x, t.after.verdicts[x], t.before.verdicts[x])
	}

	if c.verb == "names" && c.code == 0 && !k.team {
		k.namesAreListed(t)
	}
	lists := c.plainProtect() || c.verb == "exposure" || c.verb == "mode"
	if !lists || len(c.args) > 0 || c.stdout == "" {
		return
	}
	var listed []*service
	for _, row := range c.listed() {
		if s := k.named(row.name(), ""); s != nil {
			k.require(t, "lists-others", s.project == project, "it lists %s", row.name())
			listed = append(listed, s)
		}
	}
	for _, s := range k.running() {
		if s.project == project && k.isKnown(s) {
			k.require(t, "lists-own", slices.Contains(listed, s), "it does not list %s", s.id)
		}
	}
}

// namesAreListed is the part of law 10 about "names": it lists all names of the project's workloads, and no others.
func (k *checker) namesAreListed(t *turn) {
	type row struct{ Workload, Name string }
	var got, all []row
	must(json.Unmarshal([]byte(t.command.stdout), &got))
	t.command.host.get("/v1/names", &all)

	for _, r := range all {
		_, name, _ := strings.Cut(r.Workload, "/")
		owner := find(k.running(), func(s *service) bool {
			return slices.ContainsFunc(s.pods, func(p *pod) bool { return p.name == name }) && (k.compose || strings.HasPrefix(r.Workload, s.project+"/"))
		})
		if owner != nil {
			listed := slices.Contains(got, r)
			k.require(t, "lists-names", listed == (owner.project == t.command.project()), "%s of %s is listed: %t", r.Name, owner.id, listed)
		}
	}
}
