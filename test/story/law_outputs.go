package story

import (
	"encoding/json"
	"slices"
	"strings"
)

// outputsAgree is law 1.
func (k *checker) outputsAgree(t *turn) {
	k.packetsAgree(t)
	k.changedVerdictsAgree(t)
	k.namesAreNoBogons(t)

	switch c := t.command; {
	case c == nil || c.stdout == "" || k.partitioned:
	case c.verb == "explain":
		k.explainAgrees(t, c)
	case c.verb == "exposure":
		k.exposureAgrees(t, c)
	case c.verb == "protect":
		k.wordsAgree(t, c)
	}
}

func (k *checker) packetsAgree(t *turn) {
	for _, x := range sortedCalls(t.unattended) {
		v, passed := t.before.verdicts[x], t.unattended[x]
		k.require(t, "without-daemon-"+k.kindOf(x), !v.passes.differs(answerOf(passed)), "%v: the packets pass: %v; explain said %v", x, passed, v)
	}

	for _, x := range sortedCalls(t.sent) {
		// The sender waits only for packets that it expects, so a verdict that was unknown before proves nothing.
		v, passed := t.after.verdicts[x], t.sent[x]
		if needs := t.before.verdicts[x.lookup()]; isName(x.server) && needs.passes == unknown {
			continue
		}
		check := map[bool]string{true: "passing-", false: "blocked-"}[passed] + k.kindOf(x)
		k.require(t, check, !v.passes.differs(answerOf(passed)), "%v: the packets pass: %v; explain says %v", x, passed, v)

		// Without a connection, only an alert shows that Bulkhead is the cause.
		if needs := t.after.verdicts[x.lookup()]; !passed && needs.egress == no && t.verb != "audit" && !k.audited && k.reachesResolver(k.service(x.client)) == yes {
			k.require(t, "denied-lookup-alert", k.awaitAlert(x), "the lookup of %v is denied, and no alert names it", x)
		}
	}
}

// changedVerdictsAgree sends a packet for each verdict that a turn has changed, unless that would teach Bulkhead a new
// call. The packet of "trace" is not learned, but it starts in a container and makes no lookup.
func (k *checker) changedVerdictsAgree(t *turn) {
	for _, x := range t.before.changed(t.after) {
		want := t.after.verdicts[x].passes
		if !want.differs(t.before.verdicts[x].passes) {
			continue
		}
		k.counts[changedVerdicts]++

		switch {
		case !k.keepsCalling:
		case k.isInFlight(x): // the next turn repeats it
			k.counts[checkedVerdicts]++
		case isService(x.client) && !isName(x.server):
			k.counts[checkedVerdicts]++
			got := k.trace(x)
			k.require(t, "traced-"+k.kindOf(x), (got.Outcome == "pass") == (want == yes), "%v: the packet's fate is %s; explain says %v; steps: %s",
				x, got.Outcome, t.after.verdicts[x], got.Steps)
		}
	}
}

// traced is the output of "bulkhead trace".
type traced struct {
	Outcome string
	Steps   json.RawMessage
}

func (w *world) trace(c call) (result traced) {
	must(w.service(c.client).host.request("/v1/trace", w.query(c, c.protocol()), &result))
	return result
}

// mentions reports whether a text has one of some names as a whole word.
func mentions(text string, names ...string) bool {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \n\"',;:()", r) })
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(names, strings.TrimSuffix(word, ".")) })
}

// namesAreNoBogons checks the explanations of names, also of those that no client has resolved, for which packets can
// show nothing: a lookup would change the explanation.
func (k *checker) namesAreNoBogons(t *turn) {
	if !k.deniesBogons {
		return
	}
	for _, x := range filter(sortedCalls(t.after.verdicts), call.byName) {
		if t.after.verdicts[x].egress != yes {
			why := k.explain(x).Egress
			k.require(t, "name-as-bogon", why.Verdict != "deny" || !strings.Contains(why.Rule, bogons), "explain says that %s denies %v", why.Rule, x)
		}
	}
}

// An alert is one of the daemon's alerts.
type alert struct {
	ID, Kind string
	text     string
}

func (h *host) alerts() (out []alert) {
	var list []json.RawMessage
	h.get("/v1/alerts", &list)
	for _, raw := range list {
		a := alert{text: string(raw)}
		must(json.Unmarshal(raw, &a))
		out = append(out, a)
	}
	return out
}

// awaitAlert reports whether an alert names the client of a call and the name that it looks up.
func (k *checker) awaitAlert(x call) bool {
	client := k.service(x.client)
	return poll(2*longWait, func() bool {
		return slices.ContainsFunc(client.host.alerts(), func(a alert) bool {
			return strings.Contains(a.text, k.stored(client)) && strings.Contains(a.text, x.server)
		})
	})
}

// explainAgrees compares the command with the matrix, whatever the spelling of its names.
func (k *checker) explainAgrees(t *turn, c *command) {
	var x explanation
	if len(c.args) != 3 || json.Unmarshal([]byte(c.stdout), &x) != nil {
		return
	}
	asked := parseCall(c.args)
	for _, end := range []*string{&asked.client, &asked.server} {
		if s := k.named(*end, c.project()); s != nil {
			*end = s.id
		}
	}
	if v, known := t.after.verdicts[asked]; known && !isName(asked.server) {
		k.require(t, "explain", !x.verdict().passes.differs(v.passes), "%v: the command says %v, the matrix %v", asked, x.verdict(), v)
	}

	// The matrix has no cell for the address of a name, so a packet decides. It teaches nothing if the call is a known one.
	for _, name := range outsideNames {
		named := call{asked.client, name, asked.port}
		_, runs := t.after.verdicts[named]
		if addr, _ := k.zone.resolve(name); addr.String() == asked.server && runs && k.observed[named] && k.isResolved(named) && !k.team {
			passed := k.send([]call{asked}, matrix{verdicts: map[call]verdict{asked: t.after.verdicts[named]}})[asked]
			k.require(t, "explain-address", !x.verdict().passes.differs(answerOf(passed)),
				"%v: the packets pass: %v; the command says %v", asked, passed, x.verdict())
		}
	}
}

// isResolved reports whether the only pod of a call's client has received the current address of its name.
func (k *checker) isResolved(x call) bool {
	addr, _ := k.zone.resolve(x.server)
	return len(k.service(x.client).pods) == 1 && k.explain(x).Server == addr.String()
}

func (k *checker) exposureAgrees(t *turn, c *command) {
	for _, row := range c.listed() {
		gone := k.stored(&service{project: projects[2], name: strings.TrimPrefix(visitor, projects[2]+"/")})
		k.require(t, "exposure-lists-gone", row.name() != gone || k.service(visitor) != nil || k.audited, "it lists %s, which ended without a call", gone)

		s := k.named(row.name(), "")
		if s == nil || len(c.args) == 0 || k.team { // only the details list peers, and a team knows only some
			continue
		}
		for x, v := range t.after.verdicts {
			peers, other := row.Egress.Peers, x.server
			if x.server == s.id {
				peers, other = row.Ingress.Peers, x.client
			}
			if !x.touches(s.id) || !isService(other) {
				continue
			}
			listed := slices.ContainsFunc(peers, func(p struct{ Service, Ports string }) bool {
				return k.includes(p.Service, "", other) && hasPort(p.Ports, x)
			})
			k.require(t, "exposure", !v.passes.differs(answerOf(listed)), "%v: exposure lists it: %v; the matrix has %v", x, listed, v)
		}
	}
}

// wordsAgree checks what protect calls enforced, closed and restricted.
func (k *checker) wordsAgree(t *turn, c *command) {
	for _, row := range c.listed() {
		if s := k.named(row.name(), ""); s != nil && len(s.pods) > 0 && row.Stage == "enforced" {
			k.require(t, "enforced", t.after.modes[s.id] == "enforce", "%s is called enforced, and its mode is %s", s.id, t.after.modes[s.id])
		}
	}

	// Files have no shadows: what narrows in them is in force once they are applied.
	if slices.ContainsFunc(c.Steps, func(s protectStep) bool { return s.Action == "narrow" && s.State == "written" }) {
		for _, q := range c.Questions {
			chosen := find(q.Choices, func(x choice) bool { return x.Name == q.Answer })
			k.require(t, "promised-shadows", !strings.Contains(chosen.Effect, "raise alerts"), "the answer to %s promises to %s", q.ID, chosen.Effect)
		}
	}

	for _, step := range c.takenSteps() {
		for _, name := range step.Services {
			if s := k.named(name, ""); s != nil && step.Action == "lookups" && t.after.modes[s.id] == "enforce" && !k.trials[s.id] {
				x := call{s.id, "unlisted.example", lookup}
				isNoted := mentions(strings.Join(c.Notes, " "), k.spellings(s, "")...)
				k.require(t, "restricted", k.explain(x).Verdict == "deny" || isNoted, "%v passes, although the step restricted it", x)
			}
		}

		for _, rule := range step.Rules {
			s := k.named(rule.Service, "")
			if s == nil || rule.Basis != "closed" || step.Action != "enforce" {
				continue
			}
			for _, x := range sortedCalls(t.after.verdicts) {
				end := map[string]string{"egress": x.client, "ingress": x.server}[rule.Direction]
				if end == s.id && x.protocol() == "TCP" && !k.isHiddenFromTeam(x, rule.Direction) {
					k.require(t, "closed", t.after.verdicts[x].passes != yes, "%v passes, although the %s of %s is called closed", x, rule.Direction, s.id)
				}
			}
		}
	}
}

// isBeyondTeam reports whether a cluster-wide rule decides a call, and the effect of a team's change warns of that. Only
// a recorded call reveals such a rule. e may be nil.
func (k *checker) isBeyondTeam(e *effect, x call) bool {
	isHidden := func(direction string) bool { return k.isHiddenFromTeam(x, direction) }
	return e != nil && e.Overridable && k.lastUsed[x].IsZero() && slices.ContainsFunc(directions, isHidden)
}

// isHiddenFromTeam reports whether a cluster-wide rule, which a team cannot read, decides one end of a call.
func (k *checker) isHiddenFromTeam(x call, direction string) bool {
	if !k.team {
		return false
	}
	why := k.explain(x)
	rule := map[string]string{"egress": why.Egress.Rule, "ingress": why.Ingress.Rule}[direction]
	return rule != "" && !strings.HasPrefix(rule, projects[0]+"/")
}
