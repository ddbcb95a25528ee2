package story

import (
	"encoding/json"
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

var (
	// suggestion matches a value that is a command, or the command at the end of a clause, as a user would copy it.
	suggestion = regexp.MustCompile(`(?:^|: )(?:kubectl )?bulkhead ((?:[^,;\n]|,\S)+)`)
	// placeholder matches what a user has to replace or to interpret.
	placeholder = regexp.MustCompile(`\b(SERVICE|NAME|NAMESPACE|CLIENT|SERVER|PORT|FILE|DIR|ID)\b|[|(<]`)
)

// followed are the commands that a story follows. The others need a terminal, or act outside of the story.
var followed = slices.Concat(writers, []string{"explain", "exposure", "learn", "review", "alerts", "alerts show", "status", "policy history"})

// collect records the commands and the questions that a command printed.
func (p *player) collect(c *command) {
	if c.plainProtect() {
		p.questions = c.Questions
	}

	var document any
	_ = json.Unmarshal([]byte(c.stdout), &document) // a failed command may print none
	var found []printedCommand
	for _, text := range append(stringsIn(document), c.stderr) {
		for _, match := range suggestion.FindAllStringSubmatch(text, -1) {
			words := strings.Fields(strings.ReplaceAll(match[1], "'", ""))
			if !placeholder.MatchString(match[1]) && slices.Contains(followed, parseCommand(words).verb) {
				found = append(found, printedCommand{words, p.turns})
			}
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

// stringsIn returns the strings of a JSON document.
func stringsIn(v any) (out []string) {
	switch v := v.(type) {
	case string:
		return []string{v}
	case []any:
		for _, element := range v {
			out = append(out, stringsIn(element)...)
		}
	case object:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if key != "message" { // of a past change, which names its command
				out = append(out, stringsIn(v[key])...)
			}
		}
	}
	return out
}

// printedWith returns the printed commands that have a verb.
func (p *player) printedWith(verb string) []printedCommand {
	return filter(p.printed, func(c printedCommand) bool { return c.verb() == verb })
}
