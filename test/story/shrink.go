package story

import (
	"slices"
	"time"
)

// shrink returns a shorter story that fails in the same way. play tries a story, until the deadline has passed.
func shrink(r result, deadline time.Time, play func(story) result) result {
	try := func(s story) bool {
		if time.Now().After(deadline) {
			return false
		}
		other := play(s.withoutOrphans())
		if other.failure == nil || other.failure.law != r.failure.law || other.failure.check != r.failure.check {
			return false
		}
		r = other
		return true
	}

	// Remove runs of steps, first long ones and then single ones. Later steps depend on earlier ones, so go backwards.
	for size := max(len(r.story.steps)/3, 1); size > 0; size /= 2 {
		for end := len(r.story.steps); end > 0; end = min(end-size, len(r.story.steps)) {
			s := r.story
			s.steps = slices.Delete(slices.Clone(s.steps), max(end-size, 0), end)
			try(s)
		}
	}

	for _, option := range r.story.network {
		s := r.story
		s.network = filter(s.network, func(o string) bool { return o != option })
		try(s)
	}
	if s := r.story; s.kernel != "" {
		s.kernel = ""
		try(s)
	}
	return r
}
