package story

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// application returns a world without machines, in which all services of a story run at once. It serves to check the steps.
func (s story) application() *world {
	w := &world{platform: platforms[s.platform], network: s.network}
	for _, step := range s.steps {
		if words := strings.Fields(step); words[0] == "deploy" && len(words) > 1 {
			deployed := newService(words[1], words[2:])
			deployed.pods = []*pod{{}}
			w.services = append(w.services, deployed)
		}
	}
	return w
}

// checkStep returns an error for a step that could never have an effect, so that a story with a typo does not pass.
//
// The arguments of an action are placeholders in capitals, alternatives such as stop|kill, and options in brackets.
// Options come last, in any order.
func (w *world) checkStep(words []string) error {
	a, args := actions[words[0]], words[1:]
	if a == nil {
		var list []string
		for _, name := range slices.Sorted(maps.Keys(actions)) {
			list = append(list, "  "+actions[name].usage())
		}
		return fmt.Errorf("unknown action %q; a step is one of these:\n%s", words[0], strings.Join(list, "\n"))
	}

	placeholders := strings.Fields(a.args)
	required := filter(placeholders, func(p string) bool { return !strings.HasPrefix(p, "[") })
	if len(args) < len(required) || len(args) > len(placeholders) && !strings.HasSuffix(a.args, "…") {
		return fmt.Errorf("got %d arguments, want: %s", len(args), a.usage())
	}
	for i, word := range args[:min(len(args), len(placeholders))] {
		placeholder := strings.Trim(placeholders[i], "[]")
		var err error
		if i < len(required) || placeholder == "SERVICE" {
			err = w.checkArgument(placeholder, word)
		} else {
			err = w.checkOption(placeholders[len(required):], word)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", a.usage(), err)
		}
	}

	switch {
	case strings.HasSuffix(a.args, "STEP…"):
		return w.checkStep(args[len(required)-1:])
	case a.args == "CLIENT SERVER PORT":
		return w.checkCall(parseCall(args))
	}
	return nil
}

func (a *action) usage() string { return strings.TrimSpace(a.name + " " + a.args) }

// checkOption returns an error unless a word is one of some options, such as [job] and [host=1|2].
func (w *world) checkOption(options []string, word string) error {
	key, value, hasValue := strings.Cut(word, "=")
	for _, option := range options {
		if name, placeholder, takesValue := strings.Cut(strings.Trim(option, "[]"), "="); name == key && takesValue == hasValue {
			return w.checkArgument(placeholder, value)
		}
	}
	return fmt.Errorf("unknown option %q", word)
}

func (w *world) checkArgument(placeholder, word string) (err error) {
	switch placeholder {
	case "SERVICE":
		if !isService(word) || w.service(word) == nil {
			err = fmt.Errorf("no step deploys %q; a service is named PROJECT/NAME", word)
		}
		if project, _, _ := strings.Cut(word, "/"); err == nil {
			err = w.checkArgument("PROJECT", project)
		}
	case "PROJECT":
		if w.kubernetes { // stories share the namespaces of one API server
			err = checkChoices("namespace", projects, word)
		}
	case "NAME":
		err = checkChoices("name", outsideNames, word)
	case "KIND":
		err = checkChoices("kind of policy", namesOf(policyKinds, func(k policyKind) string { return k.name }), word)
	case "CHANGE":
		services := namesOf(w.services, func(s *service) string { return s.id })
		err = checkChoices("change", slices.Concat([]string{"rename", "resolver"}, outsideNames, services), word)
	case "PHASE":
		err = checkChoices("phase", namesOf(hooks, func(h hook) string { return h.phase }), word)
	case "HEX":
		_, err = hex.DecodeString(word)
	case "N":
		_, err = strconv.ParseUint(word, 10, 32)
	case "DURATION":
		_, err = time.ParseDuration(word)
	default:
		if strings.Contains(placeholder, "|") {
			err = checkChoices("argument", strings.Split(placeholder, "|"), word)
		}
	}
	return err
}

// checkCall returns an error unless the matrix has a cell for a call. No other call is sent.
func (w *world) checkCall(c call) error {
	cells := w.calls()
	if slices.Contains(cells, c) {
		return nil
	}
	for _, end := range filter([]string{c.client, c.server}, isService) {
		if err := w.checkArgument("SERVICE", end); err != nil {
			return err
		}
	}

	// An outside client has no list of its own.
	own := filter(cells, func(x call) bool { return x.touches(c.client) || !isService(c.client) && x.touches(c.server) })
	return fmt.Errorf("the matrix has no call %q; it has: %s", c, strings.Join(namesOf(own, call.String), ", "))
}

func checkPlatforms(names ...string) error {
	return checkChoices("platform", slices.Sorted(maps.Keys(platforms)), names...)
}

// checkChoices returns an error unless all words are among some choices.
func checkChoices(what string, choices []string, words ...string) error {
	for _, word := range words {
		if !slices.Contains(choices, word) {
			return fmt.Errorf("unknown %s %q; use one of: %s", what, word, strings.Join(choices, ", "))
		}
	}
	return nil
}

func namesOf[T any](list []T, name func(T) string) (names []string) {
	for _, v := range list {
		names = append(names, name(v))
	}
	return names
}
