package rollout

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// Plan is what a planner returns.
type Plan struct {
	Steps     []*Step        `json:"steps"`
	Questions []api.Question `json:"questions,omitempty"` // that the steps depend on, answered or not
	Waits     []Wait         `json:"waits,omitempty"`
	Notes     []string       `json:"notes,omitempty"`
	Commands  []string       `json:"commands,omitempty"` // that the waits and notes suggest

	Quoted []advice.Advice `json:"-"` // for those of Commands that the daemon has suggested

	messages map[string]message // by the text of a note or a wait
}

// Wait is the reason why something that the user asked for has not happened yet. It keeps a run from being done.
type Wait struct {
	Reason string `json:"reason"`
	Answer string `json:"answer,omitempty"` // the ID of the question whose answer waits
}

// Add appends another plan.
func (p *Plan) Add(other Plan) {
	p.Steps = append(p.Steps, other.Steps...)
	p.Questions = append(p.Questions, other.Questions...)
	p.Waits = append(p.Waits, other.Waits...)
	p.Notes = append(p.Notes, other.Notes...)
	for _, m := range other.messages {
		p.keep(m)
	}
	p.Commands = command.Merge(p.Commands, other.Commands...)
	p.Quoted = advice.Merge(p.Quoted, other.Quoted...)
}

// quoteCommands adds the commands that the messages of a patch suggest.
func (p *Plan) quoteCommands(patch *api.Patch) {
	p.Commands = command.Merge(p.Commands, patch.Commands...)
	p.Quoted = advice.Merge(p.Quoted, patch.Advice...)
}

// Notef adds a fact that needs no action.
func (p *Plan) Notef(format string, args ...any) {
	s := Sayf(format, args...)
	p.Commands = command.Merge(p.Commands, s.commands...)
	if text := p.keep(message{Sentence: s}); !slices.Contains(p.Notes, text) {
		p.Notes = append(p.Notes, text)
	}
}

// Waitf adds a reason to wait. answer is the ID of the question that it concerns, or empty.
func (p *Plan) Waitf(answer, format string, args ...any) {
	s := Sayf(format, args...)
	p.Commands = command.Merge(p.Commands, s.commands...)
	if w := (Wait{p.keep(message{Sentence: s}), answer}); !slices.Contains(p.Waits, w) {
		p.Waits = append(p.Waits, w)
	}
}

// Optional returns a plan that the user did not ask for. Its reasons to wait become notes.
func (p Plan) Optional() Plan {
	for _, w := range p.Waits {
		p.Notef("%s", p.Sentence(w.Reason))
	}
	p.Waits = nil
	return p
}
