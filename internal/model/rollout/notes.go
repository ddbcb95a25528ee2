package rollout

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// message is what the text of a note or a reason to wait does not say about itself.
type message struct {
	Sentence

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
	text := m.Text
	m.services = slices.Concat(p.messages[text].services, m.services)
	p.messages[text] = m
	return text
}

// Remark adds standing notes about some services. One about no service is an offer, which no step makes new.
func (p *Plan) Remark(services []string, notes ...Sentence) {
	for _, note := range notes {
		if text := p.keep(message{Sentence: note, standing: true, services: services}); !slices.Contains(p.Notes, text) {
			p.Notes = append(p.Notes, text)
		}
	}
}

// Remarkf is like [Plan.Notef], for a standing note. See [Plan.Remark].
func (p *Plan) Remarkf(services []string, format string, args ...any) {
	p.Notef(format, args...)
	p.Remark(services, Sayf(format, args...))
}

// Detailf is like [Plan.Notef], for a note that is shown only on request.
func (p *Plan) Detailf(format string, args ...any) {
	p.Notef(format, args...)
	p.keep(message{Sentence: Sayf(format, args...), detail: true})
}

// Ignoref notes an argument that has nothing to act on. That is no reason to wait, because a script may pass the same
// arguments to every project and in every run.
func (p *Plan) Ignoref(format string, args ...any) {
	p.Notef(format, args...)
	p.keep(message{Sentence: Sayf(format, args...), ignored: true})
}

// IsIgnored reports whether a note comes from [Plan.Ignoref].
func (p *Plan) IsIgnored(note string) bool { return p.messages[note].ignored }

// Sentence returns a note or a reason to wait with its advice.
func (p *Plan) Sentence(text string) Sentence {
	if m, known := p.messages[text]; known {
		return m.Sentence
	}
	return quoted(text)
}

// Sentence returns the reason with the advice that it contains.
func (b Blocker) Sentence() Sentence {
	s := b.said
	s.Text = b.Reason
	return s
}

// because returns a blocker whose reason suggests commands or quotes a message.
func because(s Sentence) Blocker { return Blocker{Reason: s.Text, said: s} }

// risk returns the text of a risk, and keeps the rest for [Run.Risk].
func (r *Run) risk(s Sentence) string {
	r.riskSentences[s.Text] = s
	return s.Text
}

// Risk returns a risk of a step with its advice.
func (r *Run) Risk(text string) Sentence {
	if s, known := r.riskSentences[text]; known {
		return s
	}
	return Sayf("%s", text)
}

// Note is a note, and how much it matters in a run.
type Note struct {
	Sentence
	Detail   bool `json:"detail,omitempty"`   // it is shown only on request
	Standing bool `json:"standing,omitempty"` // it is a detail because earlier runs have found the same
}

// Notes returns the notes of the report. A run has no memory, so what is new follows from its steps. Once neither a step nor
// a question is left, the standing notes decide what comes next.
func (r *Run) Notes() (notes []Note) {
	isSettled := r.Report.Done && !slices.ContainsFunc(r.Report.Questions, api.Question.Open)
	for i, text := range r.Report.Notes {
		m := r.Report.messages[text]
		if m.ignored || slices.Index(r.Report.Notes, text) < i {
			continue
		}
		isNew := slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return s.Action.completes() && intersect(s.Services, m.services) })
		isOld := m.standing && !isNew && len(r.Opts.Requested) == 0 && !isSettled
		notes = append(notes, Note{Sentence: r.Report.Sentence(text), Detail: m.detail || isOld, Standing: isOld})
	}
	return notes
}

// Names returns the names of the services of a report.
func (r *Report) Names() (names []string) {
	for _, s := range r.Services {
		names = append(names, s.Name)
	}
	return names
}
