package story

import (
	"fmt"
	"slices"
	"strings"
)

// A story is everything that is needed to play it again.
type story struct {
	platform string
	network  []string
	steps    []string // each is an action and its arguments, separated by spaces
}

// String returns the text that [parseStory] reads.
func (s story) String() string {
	head := []string{"platform " + s.platform, strings.TrimSpace("network " + strings.Join(s.network, " "))}
	return strings.Join(slices.Concat(head, s.steps), "\n") + "\n"
}

// parseStory reads a story. Lines that begin with # are comments.
func parseStory(text string) (story, error) {
	var s story
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case words[0] == "platform" && len(words) == 2:
			s.platform = words[1]
		case words[0] == "network":
			s.network = words[1:]
		case actions[words[0]] != nil:
			s.steps = append(s.steps, strings.Join(words, " "))
		default:
			return s, fmt.Errorf("line %d: unknown action %q", i+1, words[0])
		}
	}

	if _, known := platforms[s.platform]; !known {
		return s, fmt.Errorf("unknown platform %q", s.platform)
	}
	for _, name := range s.network {
		if !slices.ContainsFunc(networkOptions, func(o networkOption) bool { return o.name == name }) {
			return s, fmt.Errorf("unknown network option %q", name)
		}
	}
	return s, nil
}
