package story

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// A printedCommand is a command that an output suggested.
type printedCommand struct {
	words []string // without the program
	turn  int      // after which it was printed
}

func (c printedCommand) verb() string {
	return strings.ReplaceAll(parseCommand(c.words).verb, " ", "-")
}

// commandFields are the JSON fields that have a command, or a list of them.
var commandFields = []string{"command", "commands", "next", "remedy", "undo"}

// placeholder matches what a user has to replace.
var placeholder = regexp.MustCompile(`\b(SERVICE|NAME|NAMESPACE|CLIENT|SERVER|PORT|FILE|DIR|ID)\b`)

// argumentsOf returns the words of a command that follow the program, or nil if it runs another program.
func argumentsOf(line string) []string {
	arguments, found := strings.CutPrefix(strings.TrimPrefix(line, "kubectl "), "bulkhead ")
	if !found {
		return nil
	}
	return strings.Fields(strings.ReplaceAll(arguments, "'", "")) // no name in a story has a space or a quote
}

// followed are the commands that a story follows. The others need a terminal, or act outside of the story.
var followed = slices.Concat(writers, []string{"explain", "exposure", "learn", "review", "alerts", "alerts show", "status", "policy history"})

// collect records the commands, the advice and the questions that a command printed.
func (p *player) collect(c *command) {
	if c.plainProtect() {
		p.questions = c.Questions
	}
	for _, q := range c.Questions {
		p.asked[q.ID] = q
	}

	p.advice = p.adviceOf(c)

	var found []printedCommand
	for _, line := range commandsIn("", c.document()) {
		if words := argumentsOf(line); !placeholder.MatchString(line) && slices.Contains(followed, parseCommand(words).verb) {
			found = append(found, printedCommand{words, p.turns})
		}
	}

	all := slices.Concat(found, p.printed)
	p.printed = nil
	for _, x := range all {
		if !slices.ContainsFunc(p.printed, func(y printedCommand) bool { return slices.Equal(x.words, y.words) }) {
			p.printed = append(p.printed, x)
		}
	}
}

// commandsIn returns the commands in the value of a JSON field, apart from those of advice.
func commandsIn(field string, v any) (out []string) {
	if field == "advice" {
		return nil
	}
	switch v := v.(type) {
	case string:
		if slices.Contains(commandFields, field) {
			return []string{v}
		}
	case []any:
		for _, element := range v {
			out = append(out, commandsIn(field, element)...)
		}
	case object:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			out = append(out, commandsIn(key, v[key])...)
		}
	}
	return out
}

// printedWith returns the printed commands that have a verb.
func (p *player) printedWith(verb string) []printedCommand {
	return filter(p.printed, func(c printedCommand) bool { return c.verb() == verb })
}
