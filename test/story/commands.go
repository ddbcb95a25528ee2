package story

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// commands are what the user types. Most draw a step "bulkhead ARGUMENTS", which the laws interpret themselves.
var commands = []*action{
	{name: "bulkhead", args: "ARGUMENTS…", take: func(p *player, args []string) { p.run(args, false) }},

	{name: "allow", weight: 8, draw: func(g *generator) []string { return g.regret(0.2, g.decide("allow")+g.maybe(0.1, " --for 2h")) }},
	{name: "deny", weight: 7, draw: func(g *generator) []string { return g.regret(0.2, g.decide("deny")) }},
	{name: "allow-outside", weight: 1, apt: (*generator).restrictsLookups, draw: func(g *generator) []string {
		s, f := g.service(), g.zone.family
		return []string{g.command(s.project, "allow %s %s 443", g.spell(s.id, ""), g.pick("world", "world", f.everything, f.namedRange)) + g.out()}
	}},
	{name: "allow-patterns", weight: 1, apt: (*generator).restrictsLookups, draw: func(g *generator) (steps []string) {
		s := g.service()
		for _, word := range []string{"static", "media", "images", "assets", "mirror", "bucket"}[g.IntN(4):] {
			steps = append(steps, g.command(s.project, "allow %s *%s*.%[2]s.example lookup", g.spell(s.id, ""), word)+g.out())
		}
		return steps
	}},
	// Allow a call without trying it, so that no traffic keeps its rules.
	{name: "allow-unused", args: "CLIENT SERVER PORT", weight: 2, take: (*player).allowUnused, draw: func(g *generator) []string {
		x := g.callThat(no)
		return g.only(!g.team && isService(x.client) && isService(x.server), "allow-unused "+x.String(), g.finish(g.project()))
	}},
	{name: "refuse-unused", args: "CLIENT SERVER", weight: 3, take: (*player).refuseUnused, draw: func(g *generator) []string {
		x := g.callThat(yes)
		return g.only(!g.team && isService(x.client) && isService(x.server), "refuse-unused "+x.client+" "+x.server)
	}},
	// Allow a call in the files, and deny it before they are applied.
	{name: "draft", args: "CLIENT SERVER PORT", weight: 3, take: (*player).draft, draw: func(g *generator) []string {
		if !g.folder || g.kubernetes {
			return nil
		}
		return []string{"draft " + g.callThat(no).String()}
	}},
	// Revert the last change of a host's files.
	{name: "revert", take: (*player).revert},
	{name: "undo", weight: 7, draw: func(g *generator) []string {
		undo := g.command(g.pick("", "", g.project()), "undo")
		return g.only(g.changed && !g.folder, append([]string{undo}, g.only(g.chance(0.4), g.protect(""))...)...)
	}},
	{name: "mode", weight: 3, draw: func(g *generator) []string {
		mode := g.pick("alert", "enforce", "enforce", "learn")
		switch project := g.project(); {
		case g.team || g.folder:
			return nil
		case g.chance(0.3):
			return []string{g.command(project, "mode %s", mode)}
		case g.chance(0.2): // a typo, or a service that is not deployed yet
			return []string{g.command("", "mode %s/later %s", project, mode)}
		}
		return []string{g.command("", "mode %s %s", g.spell(g.anyService().id, ""), mode)}
	}},
	// Give a namespace a lower mode, and then the mode default. It does nothing outside Kubernetes.
	{name: "maintenance", args: "PROJECT learn|alert", take: (*player).maintain},
	// Set a mode under the emergency switch, lift the switch, and undo the mode. It does nothing in Kubernetes.
	{name: "regret-mode", args: "SERVICE learn|alert|enforce", weight: 1, take: (*player).regretMode, draw: func(g *generator) []string {
		return g.only(!g.kubernetes, "regret-mode "+g.service().id+" "+g.pick("learn", "alert", "enforce"))
	}},
	// The emergency switch is turned on while the daemon is down. It does nothing in a cluster.
	{name: "way-out", args: "stop|kill", weight: 1, take: (*player).wayOut, draw: func(g *generator) []string {
		return g.only(!g.kubernetes && len(g.hosts) == 1, "way-out "+g.pick("stop", "kill"))
	}},
	// The step happens while the emergency switch is on.
	{name: "emergency", args: "STEP…", weight: 2, take: (*player).emergency, draw: func(g *generator) []string {
		event := g.pick("stranger "+g.callThat(no).String(), "restart "+g.service().id, "restart-daemon stop")
		return g.only(!g.team, "emergency "+event, g.protect(""))
	}},

	{name: "protect", weight: 6, draw: func(g *generator) []string { return []string{g.protect(g.answers())} }},
	{name: "protect-one", weight: 1, draw: func(g *generator) []string {
		return []string{g.command("", "protect %s --accept %s", g.spell(g.anyService().id, ""), risks) + g.out()}
	}},
	{name: "protect-lookups", weight: 3, draw: func(g *generator) []string {
		return g.regret(0.3, slices.Repeat([]string{g.protect(" --lookups")}, 2)...)
	}},
	{name: "protect-close-node", weight: 2, draw: (*generator).closeNode},
	{name: "protect-close", weight: 1, draw: func(g *generator) []string { return []string{g.protect(" --close")} }},
	{name: "protect-prune", weight: 2, apt: (*generator).hasIdleService, draw: func(g *generator) []string {
		active := g.only(g.chance(0.6), "traffic "+g.service().id)
		return slices.Concat([]string{"traffic", "wait 4s"}, active, []string{g.protect(" --prune" + g.pick(" --idle 3s", " --idle 3s", ""))}, g.jobRun())
	}},
	{name: "protect-trial", weight: 1, draw: func(g *generator) []string {
		s := g.service()
		return g.only(!g.folder, g.command(s.project, "protect --trial 1h %s", s.name))
	}},
	// Run protect and follow it to its end, preferring a choice in its questions; "mixed" alternates.
	{name: "finish", args: "PROJECT narrow|remove|keep|mixed", weight: 3, take: (*player).finish, draw: func(g *generator) []string {
		return []string{g.finish(g.project())}
	}},
	// Like finish, on a terminal. It does nothing for a team or with a folder.
	{name: "attend", args: "PROJECT narrow|keep", take: (*player).attend},
	// Like finish, after a call from an address that may have been a job's.
	{name: "unidentified", args: "SERVICE addresses|nobody", take: (*player).meetUnidentified},
	// A pod calls a node port of the Nth node, and the user answers that nobody outside may call it. With dead, the daemon
	// of the pod's node is down all the while.
	{name: "node-port", args: "SERVICE SERVICE N [dead]", take: (*player).meetNodePort},

	// Apply one of policyKinds. The number seeds its details.
	{name: "policy", args: "KIND PROJECT N", weight: 3, take: (*player).applyPolicy, draw: func(g *generator) []string {
		return []string{g.policy()}
	}},
	// Apply one of policyKinds as a shadow, and promote it. It does nothing in Kubernetes or with a folder.
	{name: "promote", args: "KIND PROJECT N", weight: 2, take: (*player).promote, draw: (*generator).promotion},
	// The daemon responds to a denied call with the mode enforce, until the user acknowledges that or keeps the mode.
	{name: "respond", args: "ack|keep CLIENT SERVER PORT", weight: 2, take: (*player).respond, draw: (*generator).response},
	{name: "policy-delete", weight: 2, draw: func(g *generator) []string {
		var policies []struct{ Namespace, Name string }
		g.terminal.get("/v1/policies", &policies)
		if len(policies) == 0 || g.folder {
			return nil
		}
		p := policies[g.IntN(len(policies))]
		return g.regret(0.3, g.command("", "policy delete %s", path.Join(p.Namespace, p.Name)))
	}},
	// Reorganize all policies in one change.
	{name: "rewrite", args: strings.Join(rewriteNames, "|"), weight: 5, take: (*player).rewrite, draw: (*generator).rewrite},
	{name: "rollback", args: "N", weight: 3, take: (*player).rollBack, draw: (*generator).rollback},
	{name: "backup", weight: 3, take: (*player).backUp, draw: func(g *generator) []string {
		return g.only(g.canBackUp(), "backup", g.decide("deny"), g.pick(g.decide("allow"), g.policy(), "restart "+g.service().id), "restore", "traffic")
	}},
	{name: "restore", take: (*player).restore},
	// Check a release, and deploy it if the check passes.
	{name: "release", args: releaseArgs, weight: 4, apt: (*generator).restrictsLookups, take: (*player).deployRelease, draw: func(g *generator) []string {
		s, other := g.service(), g.service()
		release := g.pick(s.id+" rename", s.id+" rename", s.id+" "+other.id, s.id+" "+outsideNames[0], "shop/web "+g.pick(outsideNames...))
		return g.only(!s.job && !s.resolves && !s.recurses, "release "+release+g.rules())
	}},
	{name: "release-resolver", weight: 6, draw: func(g *generator) []string {
		s := find(g.running(), func(s *service) bool { return g.isKnownResolver(s) && g.newest(s.id).resolver != g.resolver })
		if s == nil || !g.compose {
			return nil
		}
		return []string{"release " + s.id + " resolver" + g.rules()}
	}},
	{name: "release-hook", weight: 3, draw: func(g *generator) []string {
		server := g.pick("shop/db", "shop/db", outsideNames[0])
		return g.only(!g.compose, "release shop/web "+server+" hook="+hooks[g.IntN(len(hooks))].phase+g.rules())
	}},

	{name: "explain", weight: 3, draw: func(g *generator) []string {
		c, project := g.call(), g.pick("", g.project())
		if isService(c.client) {
			c.client = g.anyService().id
		}
		if named := filter(g.declared, call.byName); len(named) > 0 && g.chance(0.4) { // only the client's host has seen the answer
			c = named[g.IntN(len(named))]
			addr, _ := g.zone.resolve(c.server)
			c.server = addr.String()
		}
		return g.only(c.client != c.server, g.command(project, "explain %s %s %s", g.spell(c.client, project), g.spell(c.server, project), c.portWord()))
	}},
	{name: "exposure", weight: 3, draw: func(g *generator) []string {
		return []string{g.pick(g.command("", "exposure %s", g.spell(g.anyService().id, "")), g.command(g.project(), "exposure"), g.command("", "exposure"))}
	}},
	{name: "list", weight: 2, draw: func(g *generator) []string {
		lists := append(g.only(!g.team, "flows --since 1h", "policy history"), "mode", "mode", "alerts", "graph", "policy get", "names")
		return []string{g.command(g.project(), "%s", g.pick(lists...))}
	}},

	// Run the Nth latest printed command that has this verb. With the option, it is right to print none.
	{name: "follow", args: "VERB N [if-printed]", weight: 8, take: (*player).follow, draw: func(g *generator) []string {
		if len(g.printed) == 0 {
			return nil
		}
		verb := g.printed[g.IntN(1+g.IntN(len(g.printed)))].verb()
		return []string{fmt.Sprint("follow ", verb, " ", g.IntN(1+g.IntN(len(g.printedWith(verb)))))}
	}},
	{name: "follow-denial", weight: 5, draw: func(g *generator) []string {
		c := g.callThat(no)
		project, _, _ := strings.Cut(g.ownEnd(c), "/")
		asks := g.pick("alerts", "protect --dry-run")
		return g.regret(0.4, "stranger "+c.String(), g.command(project, "%s", asks), "follow "+g.pick("allow", "allow", "deny")+" 0")
	}},
	// Decide the latest alert about a denial, or about a held call, by its ID alone.
	{name: "decide-alert", args: "allow|deny [held]", weight: 3, take: (*player).decideAlert, draw: func(g *generator) []string {
		return g.only(!g.team, g.regret(0.4, "stranger "+g.callThat(no).String(), "decide-alert "+g.pick("allow", "allow", "deny"))...)
	}},
}

// releaseArgs are the arguments of a release. CHANGE is "rename", "resolver", or a server that the service begins to call.
const releaseArgs = "SERVICE CHANGE [hook=PHASE] [rules=first|with]"

// risks are those that a short story has to accept.
const risks = "traffic,start,job"

// command returns a step that runs bulkhead, with -n unless project is empty.
func (g *generator) command(project, format string, args ...any) string {
	if g.team {
		project = projects[0]
	}
	if project != "" {
		format += " -n " + project
	}
	return "bulkhead " + fmt.Sprintf(format, args...)
}

func (g *generator) protect(flags string) string {
	return g.command(g.project(), "protect --accept %s%s", risks, flags) + g.out()
}

func (g *generator) finish(project string) string {
	return "finish " + project + " " + g.pick("narrow", "narrow", "remove", "keep", "mixed")
}

// rules sometimes returns the option with which a release gets the rules that its check writes.
func (g *generator) rules() string {
	if g.folder { // its policies are not the release's to change
		return ""
	}
	return g.pick("", " rules=first", " rules=with")
}

func (g *generator) policy() string {
	kind := policyKinds[g.IntN(len(policyKinds))].name
	g.met("policy " + kind)
	return fmt.Sprint("policy ", kind, " ", g.project(), " ", g.IntN(1000))
}

// answers returns flags that answer some of the latest questions, with any spelling of their services.
func (g *generator) answers() (flags string) {
	for _, q := range g.questions {
		if s := g.named(q.Service, ""); s != nil && g.chance(0.8) {
			flags += " --answer " + strings.Replace(q.ID, q.Service, g.spell(s.id, ""), 1) + "=" + q.Choices[g.IntN(len(q.Choices))].Name
		}
	}
	return flags
}

// regret returns steps, and sometimes an undo and a run of protect after them.
func (g *generator) regret(chance float64, steps ...string) []string {
	if !g.folder && g.chance(chance) {
		return append(steps, g.command("", "undo"), g.protect(""))
	}
	return steps
}

// decide returns a step that allows or denies a call, mostly one whose verdict it has to change.
func (g *generator) decide(verb string) string {
	return g.decideAbout(verb, g.callThat(answerOf(verb == "deny")))
}

// conflict returns two decisions about the same service.
func (g *generator) conflict() (first, second string) {
	a := g.callThat(yes)
	others := filter(g.calls(), func(c call) bool { return c != a && c.touches(g.ownEnd(a)) && !isName(c.server) })
	b := others[g.IntN(len(others))]
	verb := map[bool]string{true: "deny", false: "allow"}[g.matrix().verdicts[b].allowed() == yes]
	return g.decideAbout("deny", a), g.decideAbout(verb, b)
}

func (g *generator) decideAbout(verb string, c call) string {
	project := ""
	if g.chance(0.4) {
		project, _, _ = strings.Cut(g.ownEnd(c), "/")
	}

	end := func(end string) string {
		if s := g.world.service(end); s != nil {
			if guest := find(g.services, func(o *service) bool { return o.shares == s }); guest != nil && g.chance(0.3) {
				end = guest.id
			}
			return g.spell(end, project)
		}
		return g.widen(end, c.port == lookup)
	}
	port := c.portWord()
	if c.port == webPort {
		port = g.pick(port, port, "TCP/"+port, "8000-8100")
	}
	return g.command(project, "%s %s %s %s", verb, end(c.client), end(c.server), port) + g.out()
}

// widen returns a word that stands for an outside end, and maybe for more.
func (g *generator) widen(end string, onlyNames bool) string {
	if !isName(end) {
		f := ipv4
		if strings.Contains(end, ":") {
			f = ipv6
		}
		return g.pick(end, end, f.officeRange, f.everything, "world")
	}

	pattern := "*" + end[strings.Index(end, "."):]
	if onlyNames {
		return g.pick(end, end, pattern)
	}
	addr, _ := g.zone.resolve(end)
	return g.pick(end, end, end, pattern, addr.String(), g.zone.family.namedRange, "world")
}

func (p *player) follow(args []string) {
	n, _ := parsePorts(args[1])
	list := p.printedWith(args[0])
	if len(list) == 0 {
		p.note("  # no such command was printed")
		if !slices.Contains(args, "if-printed") {
			p.idleFollows++
		}
		return
	}

	printed := list[n%len(list)]
	if words := p.asTyped(printed.words); words != nil {
		p.run(words, printed.turn == p.turns)
	}
}

// asTyped returns a printed command as the user runs it, or nil. A user with a folder edits no policy live, because the next
// commit would revert that.
func (p *player) asTyped(words []string) []string {
	switch c := parseCommand(words); {
	case !p.folder || c.has("--out") || !c.writes() || c.verb == "flows forget":
		return words
	case c.verb == "allow" || c.verb == "deny" || c.verb == "protect" && !c.has("--trial"):
		return slices.Concat(words, strings.Fields(p.out()))
	}
	return nil
}

func (p *player) decideAlert(args []string) {
	kind := "denied"
	if slices.Contains(args, "held") {
		kind = "new-edge"
	}
	if list := p.alertsOfKind(kind); len(list) > 0 {
		p.run(strings.Fields(args[0]+" "+list[len(list)-1].ID+p.out()), false)
	}
}

// maxRounds is more than the runs of protect that any service needs.
const maxRounds = 10

func (p *player) finish(args []string) {
	words := strings.Fields("protect -n " + args[0] + " --accept " + risks + p.out())
	answered := map[string]bool{}
	for round := 1; !p.partitioned; round++ {
		t := p.run(words, round > 1)
		c := t.command

		var answers []string
		for _, q := range c.Questions {
			if q.Answer == "" && !answered[q.ID] {
				preferred := args[1]
				if preferred == "mixed" {
					preferred = []string{"narrow", "keep"}[len(answered)%2]
				}
				answered[q.ID] = true
				chosen := q.Choices[max(0, slices.IndexFunc(q.Choices, func(c choice) bool { return c.Name == preferred }))]
				answers = append(answers, "--answer", q.ID+"="+chosen.Name)
			}
		}
		ended := len(answers) == 0 && (c.Next == "" || len(c.takenSteps()) == 0)
		p.checkLaw(6, func(k *checker) { k.checkRound(t, round, ended) })
		if ended {
			if !c.Done {
				p.note("  # protect is not done, and finish only answers its questions")
			}
			return
		}

		if next := argumentsOf(c.Next); next != nil {
			words = next
		}
		words = append(words, answers...)
	}
}

func (p *player) applyPolicy(args []string) {
	if p.partitioned {
		return
	}
	o := p.writePolicy(args)
	p.note("  # policy.json: %s", toJSON(o))
	p.deniesBogons = p.deniesBogons || args[0] == bogons

	if cluster, ok := p.engine.(*cluster); ok {
		p.change("policy", func(t *turn) {
			t.rewrites = true
			cluster.applyAsOther(o)
		})
		p.expectUnprotectedAlert()
		return
	}
	if p.folder {
		p.addToFolder(o)
		p.change("policy", func(t *turn) {
			t.rewrites = true
			p.applyFolder(t)
		})
		return
	}
	writeFile(p.dir+"/policy.json", toJSON(o))
	p.run([]string{"policy", "apply", "-f", "policy.json"}, false)
}
