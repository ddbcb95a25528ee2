package rollout

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// Sentence is a message with the commands that it suggests.
type Sentence struct {
	Text   string          `json:"text"`
	Advice []advice.Advice `json:"advice,omitempty"`
	// Quotes is set if it includes a message of another component, which may contain further commands.
	Quotes bool `json:"quotes,omitempty"`

	commands []string // with stored names
}

// Sayf formats a sentence. An argument may be a [Suggestion], a sentence, or a [terminal.Message] of another component.
func Sayf(format string, args ...any) (s Sentence) {
	args = slices.Clone(args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case Suggestion:
			s.Advice = append(s.Advice, arg.Advice)
			s.commands = command.Merge(s.commands, arg.Stored)
		case Sentence:
			args[i] = arg.Text
			s.Advice = append(s.Advice, arg.Advice...)
			s.Quotes = s.Quotes || arg.Quotes
			s.commands = command.Merge(s.commands, arg.commands...)
		case terminal.Text:
			s.Quotes = true
		case error:
			s.commands = command.Collect(s.commands, arg)
		}
	}
	s.Text = terminal.Textf(format, args...).String()
	return s
}

// quoted returns a message of another component as a sentence.
func quoted(text string) Sentence { return Sayf("%s", terminal.Message(text)) }

// Layout returns the sentence for a terminal, which must not wrap its commands.
func (s Sentence) Layout() terminal.Text {
	if s.Quotes {
		return terminal.Message(s.Text)
	}
	var commands []string
	for _, a := range s.Advice {
		commands = append(commands, a.Command)
	}
	return terminal.Textf("%s", s.Text).Quoting(commands...)
}
