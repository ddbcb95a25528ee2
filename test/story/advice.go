package story

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// An advice is a suggested command, with the effect that its result states.
type advice struct {
	Command, Purpose string
	Calls, MayBlock  []advisedCall
	Services         []string // none means all
	Change           int

	source  *command      // that printed it
	learned map[call]bool // the observed calls at that time
}

type advisedCall struct {
	Client, Server, Protocol string
	Port, EndPort            int
}

func (a advice) String() string {
	return fmt.Sprintf("%q, which %q suggested with the purpose %s (calls %v, services %v)", a.Command, a.source.verb, a.Purpose, a.Calls, a.Services)
}

// purposes are the values of [advice.Purpose].
var purposes = []string{
	"inspect", "record", "allow", "deny", "undo",
	"protect", "restrict", "enforce", "open", "quarantine", "release", "apply", "restart", "repair", "readmit",
}

// adviceIn returns the advice in a JSON value. The field of that name in an alert is a sentence, which has none.
func adviceIn(v any) (out []advice) {
	switch v := v.(type) {
	case []any:
		for _, element := range v {
			out = append(out, adviceIn(element)...)
		}
	case object:
		if list, isList := v["advice"].([]any); isList {
			must(json.Unmarshal(toJSON(list), &out))
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			out = append(out, adviceIn(v[key])...)
		}
	}
	return out
}

// document returns the output of a command, or nil if it is not JSON.
func (c *command) document() (v any) {
	if c.refusal != nil {
		return c.refusal
	}
	_ = json.Unmarshal([]byte(c.stdout), &v) // a failed command may print none
	return v
}

// adviceOf returns the advice that a command has just printed. Each appears once.
func (p *player) adviceOf(c *command) (out []advice) {
	learned := maps.Clone(p.observed)
	for _, a := range adviceIn(c.document()) {
		a.source, a.learned = c, learned
		if !slices.ContainsFunc(out, func(b advice) bool { return a.String() == b.String() }) {
			out = append(out, a)
		}
	}
	return out
}

// parts returns the arguments of each command in the line. They are nil for another program.
func (a advice) parts() (out [][]string) {
	for line := range strings.SplitSeq(a.Command, " && ") {
		out = append(out, argumentsOf(line))
	}
	return out
}

// storedComposeName matches the beginning of the stored name of a Compose service. No project of a story has a hyphen.
var storedComposeName = regexp.MustCompile(`\bdefault/(\w+)-`)

// meaning returns a text that is the same for all spellings of a command, wherever it writes.
func (c *command) meaning() string {
	flags := maps.Clone(c.flags)
	delete(flags, "--yes")
	delete(flags, "--out")
	return storedComposeName.ReplaceAllString(fmt.Sprint(c.verb, c.args, flags), "$1/")
}

// has reports whether a command is a part of the advice. The advice to undo a change may have a short form of its number.
func (a advice) has(c *command) bool {
	if c.verb == "undo" && a.Purpose == "undo" && c.subject() == fmt.Sprint(a.Change) {
		return true
	}
	return slices.ContainsFunc(a.parts(), func(words []string) bool { return parseCommand(words).meaning() == c.meaning() })
}

// advisedVerbs are the commands that a story runs as advice.
var advisedVerbs = slices.Concat(followed, []string{
	"alerts ack", "alerts mute", "flows", "graph", "names", "policy generate", "policy get", "quarantine", "review refuse", "workloads",
})

// canFollow reports whether a story can run an advice, or imitate it. Other programs would act outside of the story.
func (p *player) canFollow(a advice) bool {
	if a.Purpose == "restart" {
		return len(p.subjectsOf(a)) > 0
	}
	return !slices.ContainsFunc(a.parts(), func(words []string) bool {
		c := parseCommand(words)
		isEndless := c.has("--follow") || c.has("--watch")
		return !slices.Contains(advisedVerbs, c.verb) || isEndless || p.asTyped(words) == nil
	})
}

// adviceTo returns the current advice with a purpose that the story can follow.
func (p *player) adviceTo(purpose string) []advice {
	return filter(p.advice, func(a advice) bool { return a.Purpose == purpose && p.canFollow(a) })
}

// subjectsOf returns the running services that an advice is about.
func (w *world) subjectsOf(a advice) []*service {
	return filter(w.running(), func(s *service) bool { return w.isAbout(a, s.id) })
}

// isAbout reports whether an end of a call is among the services of an advice.
func (w *world) isAbout(a advice, end string) bool {
	return len(a.Services) == 0 || slices.ContainsFunc(a.Services, func(name string) bool { return w.includes(name, "", end) })
}

func init() {
	// Follow the Nth advice with this purpose of the latest command, and try its effect with packets.
	actions["follow-advice"] = &action{name: "follow-advice", args: strings.Join(purposes, "|") + " N [if-printed]", take: (*player).followAdvice}

	// Show the Nth latest alert about a denial. Its ID differs each time that a story is played.
	actions["show-alert"] = &action{name: "show-alert", args: "N", take: (*player).showAlert}
}

func (p *player) followAdvice(args []string) {
	list := p.adviceTo(args[0])
	if len(list) == 0 || p.partitioned {
		p.note("  # no such advice was printed")
		if !slices.Contains(args, "if-printed") {
			p.idleFollows++
		}
		return
	}
	n, _ := parsePorts(args[1])
	a := list[n%len(list)]
	p.advice = nil // it is judged as a whole, and not in its turns

	if a.Purpose == "quarantine" {
		p.followQuarantine(a)
		return
	}

	run := p.runAdvice
	if a.Purpose == "restart" {
		run = p.restartAsAdvised
	}
	intent := p.terminal.intent()
	whole := run(a)

	if calls := p.probesOf(a, whole); len(calls) > 0 {
		next := p.advice // these packets only verify the command that printed it
		whole.after = whole.after.withResults(p.turn("traffic", func(t *turn) { p.makeCalls(t, calls) }).sent)
		p.advice = next
	}
	p.checkLaw(15, func(k *checker) {
		k.adviceIsTrue(whole, a)
		if a.Purpose == "inspect" || a.Purpose == "repair" {
			k.require(whole, a.Purpose+"-writes", p.terminal.intent() == intent, "the policies or modes have changed, after %v", a)
		}
	})
}

// runAdvice runs the commands of an advice as a shell would, and returns one turn that spans them.
func (p *player) runAdvice(a advice) *turn {
	var whole *turn
	for _, words := range a.parts() {
		t := p.runOnly(p.asTyped(words), true)
		whole = &turn{verb: t.verb, before: cmp.Or(whole, t).before, after: t.after, command: t.command}
		if t.command.code != 0 {
			break
		}
	}

	if whole.command.verb == "review refuse" && whole.command.code == 0 { // the user no longer wants these calls
		for _, x := range filter(p.calls(), func(x call) bool { return p.states(a, x) }) {
			delete(p.observed, x)
			p.refused[x] = true
		}
	}

	// The turn of such a command assumes that it changes nothing, which is the claim to be tested here.
	if !whole.command.writes() {
		p.settle()
		whole.after = p.observe(p.now)
	}
	return whole
}

// restartAsAdvised replaces the pods of some services, in place of the engine's command.
func (p *player) restartAsAdvised(a advice) *turn {
	t := &turn{verb: "restart", before: p.matrix()}
	for _, s := range p.subjectsOf(a) {
		p.restart([]string{s.id})
	}
	t.after = p.matrix()
	return t
}

// followQuarantine sets a quarantine, and ends it by the advice that this prints. That is one turn, as in
// [player.quarantine].
func (p *player) followQuarantine(a advice) {
	var set, lift *turn
	var release advice
	p.turn("quarantine", func(t *turn) {
		set = p.observeAdvice(a, t.before)
		release = find(p.adviceOf(set.command), func(b advice) bool { return b.Purpose == "release" })
		p.checkLaw(15, func(k *checker) {
			k.adviceIsTrue(set, a)
			k.require(set, "offers-release", release.Command != "", "%v prints no advice that ends it; got %s", a, set.command.outcome())
		})
		lift = p.observeAdvice(release, set.after)
		p.checkLaw(15, func(k *checker) {
			k.adviceIsTrue(lift, release)
			k.require(lift, "release-restores", t.before.same(lift.after), "%v are not as before the quarantine, after %v", t.before.changed(lift.after), release)
		})
	})
	p.past[len(p.past)-1].diverged = true // neither matrix of the turn has the verdicts during the quarantine
}

// observeAdvice runs an advice within another turn, and makes the calls of its services that have passed before.
func (p *player) observeAdvice(a advice, before matrix) *turn {
	t := &turn{verb: a.Purpose, before: before}
	for _, words := range a.parts() {
		if parseCommand(words).verb == "quarantine" {
			words = append(words, "--yes")
		}
		t.command = p.executeNoted(words...)
	}
	p.settle()
	t.after = p.observeAgain(before, p.calls())

	isProbe := func(x call) bool { return p.observed[x] && (p.isAbout(a, x.client) || p.isAbout(a, x.server)) }
	t.after = t.after.withResults(p.send(filter(p.calls(), isProbe), t.after))
	return t
}

// maxProbes limits the calls of each kind that try an advice. Each one that is blocked adds an alert to the story.
const maxProbes = 2

// probesOf returns the calls that try an advice: those that it is about, those whose verdicts have changed, and others
// at the same ends, which show that it did nothing else.
func (p *player) probesOf(a advice, t *turn) []call {
	if a.Purpose == "restart" {
		return filter(p.calls(), func(x call) bool { return a.learned[x] && (p.isAbout(a, x.client) || p.isAbout(a, x.server)) })
	}

	// Where a mode lets everything pass, a new call would only teach.
	cells := filter(p.calls(), func(x call) bool { return t.after.enforced(x) || p.observed[x] })
	stated := filter(cells, func(x call) bool { return p.states(a, x) })
	changed := filter(cells, func(x call) bool { return t.before.verdicts[x].passes.differs(t.after.verdicts[x].passes) })
	others := filter(cells, func(x call) bool {
		sharesEnd := func(y call) bool { return x != y && (x.server == y.server || x.client == y.client) }
		return slices.ContainsFunc(stated, sharesEnd) || p.observed[x]
	})

	// The first calls of the matrix must not be the only ones that are ever tried.
	probes := map[call]bool{}
	for _, list := range [][]call{stated, changed, others} {
		for i := range min(len(list), maxProbes) {
			probes[list[(p.turns+i)%len(list)]] = true
		}
	}
	return filter(cells, func(x call) bool { return probes[x] })
}

// withResults returns a copy of a matrix in which packets decide whether some calls pass.
func (m matrix) withResults(sent map[call]bool) matrix {
	m.verdicts = maps.Clone(m.verdicts)
	for x, passed := range sent {
		if v := m.verdicts[x]; v.passes != unknown { // the sender waits only for packets that it expects
			v.passes = answerOf(passed)
			m.verdicts[x] = v
		}
	}
	return m
}

// heed often follows the advice of the latest command, and sometimes asks for advice first. It has its own dice, so that the
// other draws do not depend on the amount of advice.
func (g *generator) heed(take func(steps ...string), d dice) {
	if g.partitioned || len(g.running()) == 0 {
		return
	}
	if d.chance(0.25) {
		project := g.running()[d.IntN(len(g.running()))].project
		ask := g.command(project, "%s", d.pick("status", "alerts", "exposure", "protect --dry-run"+g.out()))
		take(d.pick(append(g.only(!g.team, "show-alert 0"), ask, ask)...))
	}

	// Each purpose is equally likely, however often an output repeats it. A quarantine is left to the end of the story.
	for range 3 {
		offered := filter(purposes, func(purpose string) bool { return purpose != "quarantine" && len(g.adviceTo(purpose)) > 0 })
		if len(offered) == 0 || d.chance(0.35) {
			return
		}
		purpose := d.pick(offered...)
		g.met("follow-advice")
		take(fmt.Sprint("follow-advice ", purpose, " ", d.IntN(len(g.adviceTo(purpose)))))
	}
}

// heedQuarantine follows the advice of an alert to quarantine a service, if there is one.
func (g *generator) heedQuarantine(take func(steps ...string), d dice) {
	if !g.team && !g.partitioned {
		take(fmt.Sprint("show-alert ", d.IntN(4)))
		take(g.only(len(g.adviceTo("quarantine")) > 0, "follow-advice quarantine 0")...)
	}
}

func (p *player) showAlert(args []string) {
	n, _ := parsePorts(args[0])
	if list := p.alertsOfKind("denied"); len(list) > 0 {
		p.run([]string{"alerts", "show", list[len(list)-1-n%len(list)].ID}, false)
	}
}

// alertsOfKind returns alerts for a step to choose from, the latest last. Each play of a compared story has to choose the same
// one, so it sorts them by their calls instead: the order of concurrent calls varies, and so does the delay of a repeated one.
func (p *player) alertsOfKind(kind string) []alert {
	list := filter(p.terminal.alerts(), func(a alert) bool { return a.Kind == kind })
	if p.witness != nil {
		key := func(a alert) string { return decodeAs[listedAlert](json.RawMessage(a.text)).sortKey() }
		slices.SortStableFunc(list, func(a, b alert) int { return strings.Compare(key(a), key(b)) })
	}
	return list
}
