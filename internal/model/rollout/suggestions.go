package rollout

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Suggestion is a command that a run suggests. Its advice has display names.
type Suggestion struct {
	advice.Advice
	Stored string // the command with stored names, for the fields of a report that scripts read; empty if none has it
}

// unlisted returns a suggestion that is only advice.
func (s Suggestion) unlisted() Suggestion { return Suggestion{Advice: s.Advice} }

// Remedies are the commands that settle something, in both forms.
type Remedies struct {
	Commands []string        `json:"commands,omitempty"`
	Advice   []advice.Advice `json:"advice,omitempty"`
}

func remedies(list ...Suggestion) (r Remedies) {
	for _, s := range list {
		r.Commands, r.Advice = append(r.Commands, s.Stored), append(r.Advice, s.Advice)
	}
	return r
}

// Suggest returns the suggestion of a command that has stored names.
func (f *Facts) Suggest(purpose advice.Purpose, c command.Command, services ...string) Suggestion {
	return Suggestion{advice.Advice{Command: f.Shown(c), Purpose: purpose, Services: services}, c.String()}
}

// Shown returns a command with display names. The values of its other flags, such as a folder, are the user's own.
func (f *Facts) Shown(c command.Command) string {
	words := []string{"bulkhead"}
	previous := ""
	for _, arg := range c.Args() {
		shown := arg
		switch previous {
		case "--out", "-n":
		case "--answer":
			shown = f.showID(arg)
		case "--accept":
			values := strings.Split(arg, ",")
			for i, value := range values {
				values[i] = f.showID(value)
			}
			shown = strings.Join(values, ",")
		default:
			shown = f.Words.Name(arg)
		}
		words, previous = append(words, quote.Shell(shown)), arg
	}
	return strings.Join(words, " ")
}

// literal returns the suggestion of a command line that has no names of services, or is for another program.
func literal(purpose advice.Purpose, line string, services ...string) Suggestion {
	return Suggestion{advice.Advice{Command: line, Purpose: purpose, Services: services}, line}
}

// Inspect returns the advice to run a command that only prints information.
func Inspect(line string) Suggestion { return literal(advice.Inspect, line).unlisted() }

// deciding returns the suggestion of a command that allows or denies a call.
func (f *Facts) deciding(purpose advice.Purpose, c command.Command, call command.Call) Suggestion {
	s := f.Suggest(purpose, c)
	s.Calls = []advice.Call{call.Subject()}
	return s
}

// Allow suggests to allow a call, in the files of a directory unless that is empty.
func (f *Facts) Allow(call command.Call, dir string) Suggestion {
	return f.deciding(advice.Allow, command.Allow(call).Out(dir), call)
}

// Deny is like [Facts.Allow].
func (f *Facts) Deny(call command.Call, dir string) Suggestion {
	return f.deciding(advice.Deny, command.Deny(call).Out(dir), call)
}

// allow suggests to allow a call in the way that the run makes its changes.
func (r *Run) allow(e api.Edge) Suggestion { return r.Facts.Allow(apirow.CallOf(e), r.Opts.Out) }

// deny is like allow.
func (r *Run) deny(e api.Edge) Suggestion { return r.Facts.Deny(apirow.CallOf(e), r.Opts.Out) }

// refuse suggests to record the refusal of a call, which needs no rule.
func (r *Run) refuse(e api.Edge) Suggestion {
	return r.Facts.deciding(advice.Record, command.Refuse(apirow.CallOf(e)), apirow.CallOf(e))
}

// Again suggests a variant of [Run.Command]. It blocks no learned call, unless it accepts that or has an answer that
// denies one. Routes and pruning are no steps toward enforcement, and their run has shown their effect.
func (r *Run) Again(c command.Command) Suggestion {
	blocks := slices.ContainsFunc(r.Opts.Accept, func(value string) bool { return strings.HasPrefix(value, RiskBreaks) })
	for _, choice := range r.pendingAnswers() {
		blocks = blocks || choice == nobodyChoice || proposal.Networks(choice) != nil
	}

	purpose := advice.Protect
	if slices.Contains(r.Opts.Requested, Routes) || slices.Contains(r.Opts.Requested, Prune) {
		purpose = advice.Apply
	} else if blocks {
		purpose = advice.Restrict
	}
	return r.Facts.Suggest(purpose, c, r.covered()...)
}

// covered returns the known services that the run selects.
func (r *Run) covered() []string { return r.Facts.covered(r.Opts) }

func (f *Facts) covered(o *Options) (services []string) {
	for _, m := range f.Modes {
		if m.Service != "*" && o.Selects != nil && o.Selects(m.Service) {
			services = append(services, m.Service)
		}
	}
	return services
}

// Accepting suggests this command with a risk accepted for some services, or else for all.
func (r *Run) Accepting(risk string, services ...string) Suggestion {
	value := risk
	if len(services) > 0 {
		value += ":" + strings.Join(services, ","+risk+":")
	}
	s := r.Again(r.Command().Option("--accept", value))
	if risk == RiskBreaks {
		s.Purpose = advice.Restrict
	}
	return s
}

// Answering suggests this command with the answer to a question.
func (r *Run) Answering(q api.Question, c api.Choice) Suggestion {
	s := r.Again(r.Command().Option("--answer", q.ID+"="+c.Name))
	if c.Denies {
		s.Purpose = advice.Restrict
	}
	return s
}

// Protecting suggests the narrowest run that covers some services.
func (f *Facts) Protecting(services []string) Suggestion {
	c := f.Covering(services)
	applications := map[string]bool{}
	for _, service := range services {
		applications[f.applicationOf(service)] = true
	}
	if len(applications) != 1 || f.hasProjects(f.applicationOf(services[0])) {
		return f.Suggest(advice.Protect, c)
	}

	covered := slices.Clone(services)
	for _, m := range f.Modes {
		if applications[f.applicationOf(m.Service)] && !slices.Contains(covered, m.Service) {
			covered = append(covered, m.Service)
		}
	}
	return f.Suggest(advice.Protect, c, covered...)
}
