package story

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A story is everything that is needed to play it again.
type story struct {
	platform string
	kernel   string // the name of a profile; empty for the running kernel
	network  []string
	steps    []string // each is an action and its arguments, separated by spaces
}

// String returns the text that [parseStory] reads.
func (s story) String() string {
	head := []string{"platform " + s.platform, strings.TrimSpace("network " + strings.Join(s.network, " "))}
	if s.kernel != "" {
		head = append(head, "kernel "+s.kernel)
	}
	return strings.Join(slices.Concat(head, s.steps), "\n") + "\n"
}

// parseStory reads a story. Lines that begin with # are comments.
func parseStory(text string) (story, error) {
	var s story
	var stepLines []int
	for i, line := range strings.Split(text, "\n") {
		var err error
		switch words := strings.Fields(line); {
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case words[0] == "platform":
			s.platform = strings.Join(words[1:], " ")
			err = checkPlatforms(s.platform)
		case words[0] == "kernel":
			s.kernel = strings.Join(words[1:], " ")
			err = checkChoices("kernel", kernelNames(), s.kernel)
		case words[0] == "network":
			s.network = words[1:]
			err = checkChoices("network option", namesOf(networkOptions, func(o networkOption) string { return o.name }), s.network...)
		default:
			s.steps, stepLines = append(s.steps, strings.Join(words, " ")), append(stepLines, i+1)
		}
		if err != nil {
			return s, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if s.platform == "" {
		return s, errors.New(`no platform; begin with a line such as "platform compose"`)
	}

	application := s.application()
	for i, step := range s.steps {
		if err := application.checkStep(strings.Fields(step)); err != nil {
			return s, fmt.Errorf("line %d: %w", stepLines[i], err)
		}
	}
	return s, nil
}

// withoutOrphans returns a story without the steps about services that it does not deploy.
func (s story) withoutOrphans() story {
	application := s.application()
	kept := filter(s.steps, func(step string) bool { return application.checkStep(strings.Fields(step)) == nil })
	if len(kept) == len(s.steps) {
		return s
	}
	s.steps = kept
	return s.withoutOrphans() // one of them may have deployed a service that shares a network
}
