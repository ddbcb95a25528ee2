package story

import (
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// This file has the parts of law 6 about the plan of a run: it is the same on a terminal and in a script, and it does not
// enforce what it tries.

// twoWays is one run of protect on a terminal, and the plan of a script that gives the same answers as flags.
type twoWays struct {
	project, prefers string

	script   *command // with --dry-run; nil until it has run
	answered []string // the IDs of the questions that its flags answer

	before, after policySpecs // around the run on the terminal
}

// policySpecs has the specs of some policies as JSON, by NAMESPACE/NAME. The name of a shadow ends in [shadowSuffix].
type policySpecs map[string][]string

const shadowSuffix = ".shadow"

func (specs policySpecs) add(text string, isShadow bool) {
	for document := range strings.SplitSeq(text, "\n---\n") {
		var o struct {
			Metadata struct{ Namespace, Name string }
			Spec     object
		}
		must(yaml.Unmarshal([]byte(document), &o))

		key := o.Metadata.Namespace + "/" + o.Metadata.Name
		if isShadow { // a plan lacks the marks that Kubernetes needs for it
			delete(o.Spec, "mode")
			key = strings.TrimSuffix(key, shadowSuffix) + shadowSuffix
		}
		if o.Spec != nil {
			specs[key] = append(specs[key], string(toJSON(o.Spec)))
		}
	}
}

func (h *host) policySpecs() policySpecs {
	var policies []struct{ Mode, YAML string }
	h.get("/v1/policies", &policies)

	specs := policySpecs{}
	for _, p := range policies {
		specs.add(p.YAML, p.Mode == "shadow")
	}
	return specs
}

// alwaysAsked has the kinds of question that a terminal asks even if the plan does not depend on them.
var alwaysAsked = []string{"published", "proxy", "unidentified"}

// A wideQuestion describes a question about excess. If it is premature, a terminal leaves it to a later run.
type wideQuestion struct {
	ID        string
	Premature bool
}

// askedOnTerminal returns the open questions of a plan that a terminal asks next. Those about excess come last.
func (c *command) askedOnTerminal(answered []string) []question {
	open := filter(c.Questions, func(q question) bool { return q.Answer == "" && !slices.Contains(answered, q.ID) })
	first := filter(open, func(q question) bool {
		kind, _, _ := strings.Cut(q.ID, ":")
		return kind != "wide" && (q.Required || slices.Contains(alwaysAsked, kind))
	})
	if len(first) > 0 {
		return first
	}
	return filter(open, func(q question) bool { return slices.Contains(c.WideQuestions, wideQuestion{ID: q.ID}) })
}

// typedAnswer returns what a [typist] answers to a question.
func typedAnswer(q question, prefers string) string {
	switch {
	case q.Ports != "":
		return "outside"
	case slices.ContainsFunc(q.Choices, func(c choice) bool { return c.Name == prefers }):
		return prefers
	}
	return q.Choices[0].Name
}

// scriptFor returns the command that plans like a terminal before its first question. A confirmation accepts little
// traffic, except for a stopped service whose start was not seen.
func (p *player) scriptFor(project string) []string {
	var learning struct {
		Services []struct {
			Service   string
			StartSeen bool
		}
	}
	p.terminal.get("/v1/learning", &learning)

	words := []string{"protect", "-n", project, "--dry-run"}
	for _, l := range learning.Services {
		if s := p.named(l.Service, ""); s != nil && s.project == project && (len(s.pods) > 0 || l.StartSeen) {
			words = append(words, "--accept", "traffic:"+l.Service)
		}
	}
	return words
}

// planAsScript runs the script, unless it has run. An answer may lead to further questions.
func (p *player) planAsScript(both *twoWays) {
	if both.script != nil || both.prefers == "" {
		return
	}
	words := p.scriptFor(both.project)
	for {
		p.flight.without(func() { both.script = p.execute(words...) })
		asked := both.script.askedOnTerminal(both.answered)
		if len(asked) == 0 {
			p.noteCommand(words, both.script)
			return
		}
		for _, q := range asked {
			both.answered = append(both.answered, q.ID)
			words = append(words, "--answer", q.ID+"="+typedAnswer(q, both.prefers))
		}
	}
}

// compareWithScript checks a run on a terminal.
func (p *player) compareWithScript(t *turn, both *twoWays) {
	p.planAsScript(both) // if the terminal had nothing to confirm
	both.after = p.terminal.policySpecs()
	p.checkLaw(6, func(k *checker) {
		k.takesScriptsSteps(t, both)
		k.triesBeforeEnforcing(t, both.script.Steps)
		if len(both.answered) > 0 {
			k.keepsAnswers(t, both.answered, p.execute(p.scriptFor(both.project)...))
		}
	})
}

// takesScriptsSteps requires that a terminal has written the policies and set the modes of the script's plan, and no others.
func (k *checker) takesScriptsSteps(t *turn, both *twoWays) {
	planned, modes := policySpecs{}, maps.Clone(t.before.modes)
	for _, step := range both.script.Steps {
		if !k.isOnlyPatch(step) {
			planned.add(step.Policies, step.Action == "shadow" || step.Action == "try-narrow")
		}
		for _, name := range step.Services {
			if s := k.named(name, ""); s != nil && (step.Action == "alert" || step.Action == "enforce") {
				modes[s.id] = step.Action
			}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(planned)) {
		isWritten := slices.Contains(both.after[key], planned[key][len(planned[key])-1]) // a later step may edit it again
		k.require(t, "terminal-omits-policy", isWritten, "a script writes %s as %v, and the terminal has left %v", key, planned[key], both.after[key])
	}
	for _, key := range slices.Sorted(maps.Keys(both.after)) {
		for _, spec := range both.after[key] {
			isExpected := slices.Contains(both.before[key], spec) || slices.Contains(planned[key], spec)
			k.require(t, "terminal-adds-policy", isExpected, "the terminal has written %s as %s, and a script writes %v", key, spec, planned[key])
		}
	}
	for _, id := range slices.Sorted(maps.Keys(t.after.modes)) {
		k.require(t, "terminal-mode", t.after.modes[id] == modes[id], "the terminal has left %s in mode %s, and a script in mode %s", id, t.after.modes[id], modes[id])
	}
}

// isOnlyPatch reports whether a step narrows the policy of a chart, which only its owner can change.
func (w *world) isOnlyPatch(step protectStep) bool {
	return w.kubernetes && step.Action == "narrow" && strings.Contains(step.Policies, "-chart\n")
}

// keepsAnswers requires that the next run, which has no flag for them, asks none of the questions that were answered.
func (k *checker) keepsAnswers(t *turn, answered []string, next *command) {
	for _, id := range answered {
		isOpen := slices.ContainsFunc(next.Questions, func(q question) bool { return q.ID == id && q.Answer == "" })
		k.require(t, "asks-again", !isOpen, "the answer to %s was typed, and the next run asks again", id)
		k.require(t, "asks-for-flag", !strings.Contains(t.command.stdout, "--answer "+id+"="), "the answer to %s was typed, and the run suggests it as a flag", id)
	}
}

// triesBeforeEnforcing requires that no run both begins to try the policy of a service and enforces that service.
func (k *checker) triesBeforeEnforcing(t *turn, steps []protectStep) {
	servicesOf := func(actions ...string) (services []string) {
		for _, step := range filter(steps, func(s protectStep) bool { return slices.Contains(actions, s.Action) }) {
			services = append(services, step.Services...)
		}
		return services
	}

	enforced := servicesOf("enforce", "promote")
	for _, name := range servicesOf("alert", "shadow", "try-narrow") {
		k.require(t, "enforces-untried", !slices.Contains(enforced, name), "one run tries a policy of %s, and enforces that service", name)
	}
}
