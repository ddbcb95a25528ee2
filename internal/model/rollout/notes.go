package rollout

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// message is what the text of a note or a reason to wait does not say about itself.
type message struct {
	text terminal.Text // tells its commands from its prose

	// A standing note describes a state that every run finds again. It is new when a step enforces one of its services.
	standing bool
	services []string

	detail  bool // it is shown only on request
	ignored bool // it is about an argument that has nothing to act on
}

// keep stores a message, and returns its plain text.
func (p *Plan) keep(m message) string {
	if p.messages == nil {
		p.messages = map[string]message{}
	}
	text := m.text.String()
	m.services = slices.Concat(p.messages[text].services, m.services)
	p.messages[text] = m
	return text
}

// Remark adds standing notes about some services. One about no service is an offer, which no step makes new.
func (p *Plan) Remark(services []string, notes ...terminal.Text) {
	for _, note := range notes {
		if text := p.keep(message{text: note, standing: true, services: services}); !slices.Contains(p.Notes, text) {
			p.Notes = append(p.Notes, text)
		}
	}
}

// Remarkf is like [Plan.Notef], for a standing note. See [Plan.Remark].
func (p *Plan) Remarkf(services []string, format string, args ...any) {
	p.Notef(format, args...)
	p.Remark(services, terminal.Textf(format, args...))
}

// Detailf is like [Plan.Notef], for a note that is shown only on request.
func (p *Plan) Detailf(format string, args ...any) {
	p.Notef(format, args...)
	p.keep(message{text: terminal.Textf(format, args...), detail: true})
}

// Ignoref notes an argument that has nothing to act on. That is no reason to wait, because a script may pass the same
// arguments to every project and in every run.
func (p *Plan) Ignoref(format string, args ...any) {
	p.Notef(format, args...)
	p.keep(message{text: terminal.Textf(format, args...), ignored: true})
}

// IsIgnored reports whether a note comes from [Plan.Ignoref].
func (p *Plan) IsIgnored(note string) bool { return p.messages[note].ignored }

// Marked returns a note or a reason to wait for a terminal.
func (p *Plan) Marked(text string) terminal.Text {
	if m, known := p.messages[text]; known {
		return m.text.Quoting(p.Commands...)
	}
	return terminal.Message(text)
}

// Text returns the reason for a terminal.
func (b Blocker) Text() terminal.Text { return terminal.Textf("%s", b.Reason).Quoting(b.verbatim) }

// RiskText returns a risk of a step for a terminal.
func (r *Run) RiskText(risk string) terminal.Text {
	return terminal.Textf("%s", risk).Quoting(r.verbatim...)
}

// ShownNotes returns the notes to print, and counts the standing ones that it leaves out. A run has no memory, so what is
// new follows from its steps. Once neither a step nor a question is left, the standing notes decide what comes next.
func (r *Run) ShownNotes(details bool) (shown []string, more int) {
	isSettled := r.Report.Done && !slices.ContainsFunc(r.Report.Questions, api.Question.Open)
	for _, note := range r.Report.Notes {
		m := r.Report.messages[note]
		isNew := slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return s.Action.completes() && intersect(s.Services, m.services) })
		switch {
		case m.ignored || slices.Contains(shown, note) || (m.detail && !details):
		case m.standing && !isNew && !details && len(r.Opts.Requested) == 0 && !isSettled:
			more++
		default:
			shown = append(shown, note)
		}
	}
	return shown, more
}

// Names returns the names of the services of a report.
func (r *Report) Names() (names []string) {
	for _, s := range r.Services {
		names = append(names, s.Name)
	}
	return names
}
