package story

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// decisions are the results of the commands that rest on what the nodes have observed, by command.
type decisions map[string]decision

type decision struct {
	essence string   // the same for equal decisions
	gaps    []string // the reasons that its JSON gives for being incomplete
}

// follows reports whether a decision equals an earlier one, or states as a new gap that it lacks what a node has observed.
func (d decision) follows(earlier decision, node string) bool {
	isAboutNode := func(gap string) bool { return mentions(gap, node) && !slices.Contains(earlier.gaps, gap) }
	return d.essence == earlier.essence || slices.ContainsFunc(d.gaps, isAboutNode)
}

// statedGaps returns the reasons of the blockers that have the risk "incomplete".
func statedGaps(c *command) (reasons []string) {
	for _, s := range c.listed() {
		for _, raw := range slices.Concat(s.Blockers, s.Narrowing) {
			var blocker struct{ Risk, Reason string }
			must(json.Unmarshal(raw, &blocker))
			if blocker.Risk == "incomplete" {
				reasons = append(reasons, blocker.Reason)
			}
		}
	}
	return reasons
}

// unprotectedDelay is the longest time until a daemon reports a new unrestricted service, or a loss of protection.
const unprotectedDelay = 25 * time.Second

// expectUnprotectedAlert notes that a new service, or another tool's policy, may raise that alert.
func (p *player) expectUnprotectedAlert() {
	if slices.Contains(slices.Collect(maps.Values(p.now.modes)), "enforce") {
		p.alertsDue = time.Now().Add(unprotectedDelay)
	}
}

// acrossReplacement changes the nodes, and checks law 13. It is not checked in every turn, because it needs commands
// that run before.
func (p *player) acrossReplacement(verb, node string, happen func(t *turn)) {
	if p.keepsCalling {
		p.repeatCalls() // what those calls teach is no effect of the replacement
	}
	time.Sleep(max(nodeAlertDelay, time.Until(p.alertsDue))) // nor is an alert about an earlier call or step
	addsSecond := len(p.hosts) == 1
	before := p.decisions(addsSecond)
	p.lastTurn = time.Now() // the numbers that it has listed are replicated like an observation
	t := p.change(verb, func(t *turn) {
		happen(t)
		p.lastNews = t.began
	})
	if t.refused != nil {
		return
	}

	var after decisions
	var differing []string
	poll(patience/2, func() bool { // the other nodes take over its state when they notice
		after = p.decisions(addsSecond)
		differing = filter(slices.Sorted(maps.Keys(before)), func(command string) bool {
			return !after[command].follows(before[command], node)
		})
		return len(differing) == 0
	})
	if slices.Contains(differing, "alerts") { // their IDs do not tell what they are about
		for _, a := range p.terminal.alerts() {
			p.note("  # alert: %s", a.text)
		}
	}
	p.checkLaw(13, func(k *checker) {
		k.applied = true
		for _, command := range differing {
			k.require(t, "same-"+strings.ReplaceAll(command, " ", ""), false,
				"%s decides:\n%s\nwant as before:\n%s", command, after[command].essence, before[command].essence)
		}
	})
}

// decisions runs those commands. None of them changes anything.
func (p *player) decisions(addsSecondNode bool) decisions {
	out := decisions{}
	run := func(name string, essence func(*command) string, words ...string) {
		c := p.execute(words...)
		out[name] = decision{essence(c), statedGaps(c)}
	}

	protect := []string{"protect", "--dry-run", "--accept", risks, "-n", projects[0]}
	plan := func(c *command) string { return p.planOf(c, addsSecondNode) }
	run("protect", plan, protect...)
	run("protect --lookups", plan, append(protect, "--lookups")...)
	if !p.team {
		run("alerts", fieldOf("id"), "alerts")
		run("policy history", fieldOf("number"), "policy", "history")
	}
	return out
}

// planOf returns what a run of protect would do and ask.
func (p *player) planOf(c *command, addsSecondNode bool) string {
	lines := []string{fmt.Sprint("exit code ", c.code, ", done ", c.Done)}
	for _, s := range c.Steps {
		// The second node of a cluster is the first to which a new policy can close a service.
		closesToNodes := func(x permissionChange) bool { return addsSecondNode && x.Peer == "other nodes" && x.Gains == "" }
		s.Effect.Changes = slices.DeleteFunc(slices.Clone(s.Effect.Changes), closesToNodes)
		lines = append(lines, fmt.Sprint("step ", s.Action, s.Services, " ", string(toJSON(s.Effect))))
	}
	for _, q := range c.Questions {
		lines = append(lines, "question "+q.ID)
	}

	// While a Service has no pods, calls to it have its name. A denied call in flight is then listed under both names.
	denials := map[string]bool{}
	for _, e := range c.Denials {
		denials[fmt.Sprint("denial ", e.Client, " ", e.Server, " ", e.Protocol, " ", e.Port)] = true
	}
	for _, e := range c.Denials {
		line := func(server string) string {
			return fmt.Sprint("denial ", e.Client, " ", server, " ", e.Protocol, " ", e.Port)
		}
		backend := find(p.services, func(s *service) bool { return s.clusterIP.IsValid() && s.project+"/"+s.serviceName() == e.Server })
		if backend == nil || !denials[line(backend.id)] {
			lines = append(lines, line(e.Server))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// fieldOf returns a function that reduces the rows of a list to one of their fields.
func fieldOf(key string) func(*command) string {
	return func(c *command) string {
		var rows []map[string]json.RawMessage
		if json.Unmarshal([]byte(c.stdout), &rows) != nil {
			return c.outcome()
		}
		values := namesOf(rows, func(row map[string]json.RawMessage) string { return string(row[key]) })
		slices.Sort(values)
		return strings.Join(slices.Compact(values), " ")
	}
}
