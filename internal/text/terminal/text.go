// Package terminal lays out messages for people. On a terminal, a [Printer] wraps prose at its width, keeps commands on
// one line, and colors gains, losses and warnings. Anywhere else, it writes each message as one plain line.
//
// The caller states what each part of a message is, through the method that it calls and the types of its arguments.
// Nothing is inferred from the words. All arguments are escaped, because names and reasons come from other people.
package terminal

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Tone is the meaning of a word that has a color. The zero value has none.
type Tone string

// The tones. Their values are the parameters of the escape sequence SGR in ECMA-48.
const (
	Gain    Tone = "32" // green: something is allowed, or succeeds
	Loss    Tone = "31" // red: something is denied, or fails
	Warning Tone = "33" // yellow: something needs attention
)

// Of returns a word in this tone.
func (t Tone) Of(word string) Text { return Text{{text: quote.Text(word), tone: t}} }

// Text is one message. As an argument of [Textf] or of a [Printer], it keeps its tones and its verbatim parts.
type Text []span

// span is a part of a message. It has only printable characters.
type span struct {
	text     string
	tone     Tone
	verbatim bool
}

// Verbatim returns a text that is never wrapped. It is for what users copy, such as a command.
func Verbatim(text string) Text { return Text{{text: quote.Text(text), verbatim: true}} }

// placeholder stands for an argument of type Text while fmt formats the others. They are escaped, so none contains it.
const placeholder = "\x00"

// Textf formats prose. An argument of type [command.Command] is verbatim.
func Textf(format string, args ...any) (t Text) {
	var parts []Text
	wrapped := make([]any, len(args))
	for i, arg := range args {
		wrapped[i] = argument{arg, &parts}
	}

	for i, prose := range strings.Split(fmt.Sprintf(format, wrapped...), placeholder) {
		t = append(t, span{text: quote.Text(prose)})
		if i < len(parts) {
			t = append(t, parts[i]...)
		}
	}
	return slices.DeleteFunc(t, func(s span) bool { return s.text == "" })
}

// argument formats a value for Textf.
type argument struct {
	value any
	parts *[]Text // one for each placeholder
}

func (a argument) Format(f fmt.State, verb rune) {
	text := placeholder
	switch v := a.value.(type) {
	case Text:
		*a.parts = append(*a.parts, v)
	case command.Command:
		*a.parts = append(*a.parts, Verbatim(v.String()))
	default:
		text = quote.Text(fmt.Sprintf(fmt.FormatString(f, verb), v))
	}
	fmt.Fprint(f, text)
}

// Quoting returns a copy in which some commands are verbatim. It is for a finished message of another component, which
// lists its commands as data. Those that the message does not contain are ignored.
func (t Text) Quoting(commands ...string) (out Text) {
	for _, s := range t {
		for !s.verbatim && s.text != "" {
			start, length := len(s.text), 0
			for _, c := range commands {
				i := strings.Index(s.text, c)
				occurs := c != "" && i >= 0
				isLongerAtStart := i == start && len(c) > length
				if occurs && (i < start || isLongerAtStart) {
					start, length = i, len(c)
				}
			}
			out = append(out, span{text: s.text[:start], tone: s.tone}, span{text: s.text[start : start+length], verbatim: true})
			s.text = s.text[start+length:]
		}
		out = append(out, s)
	}
	return out
}

// String returns the message as one line without colors.
func (t Text) String() string {
	var b strings.Builder
	for _, s := range t {
		b.WriteString(s.text)
	}
	return b.String()
}

// Message returns a finished message of another component, which may contain commands. It wraps only after punctuation
// outside of single quotes, which no command has.
func Message(text string) (t Text) {
	start, quoted := 0, false
	for i := range len(text) {
		switch {
		case text[i] == '\'':
			quoted = !quoted && (i == 0 || text[i-1] == ' ' || text[i-1] == '=') // otherwise it is an apostrophe
		case text[i] == ' ' && !quoted && i > 1 && text[i-2] != ' ' && strings.ContainsRune(",.:;", rune(text[i-1])):
			t = append(append(t, Verbatim(text[start:i])...), span{text: " "})
			start = i + 1
		}
	}
	return append(t, Verbatim(text[start:])...)
}
