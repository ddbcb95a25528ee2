package sequence

import (
	"iter"
	"slices"
)

// maxDeadEnds limits the backtracking of a search, whose states are exponential in the number of objects.
const maxDeadEnds = 200

// search looks for writes that bring a group of objects to their final versions.
type search struct {
	objects  []*object
	required func(*condition) bool
	deadEnds map[string]bool

	path []write
	best []write // the first path with the most final versions
	left int     // the objects that best does not finish
}

// order returns the writes of a group. They meet all conditions if possible, or else as many essential ones as it can.
func order(group []*object) []write {
	all := func(*condition) bool { return true }
	s := &search{objects: group, required: all, deadEnds: map[string]bool{}}
	if s.resume(nil) {
		return withoutNeedless(s.best, all)
	}

	waived := map[*condition]bool{}
	s.required = func(c *condition) bool { return c.essential && !waived[c] }
	clear(s.deadEnds)
	for start := []write(nil); !s.resume(start); {
		// Force the next write, and give up only the conditions that it breaks.
		s.moveTo(s.best)
		o := group[slices.IndexFunc(group, func(o *object) bool { return o.at != after })]
		from := o.at
		o.at = after
		for _, c := range o.conditions {
			waived[c] = !s.required(c) || len(c.gaps(o, from)) > 0
		}
		start = append(s.best, write{o, after})
	}
	return withoutNeedless(s.best, s.required)
}

// moveTo sets the objects to their versions after some writes, and returns how many are not final.
func (s *search) moveTo(writes []write) (left int) {
	for _, o := range s.objects {
		o.at = before
	}
	left = len(s.objects)
	for _, w := range writes {
		w.at = w.to
		if w.to == after {
			left--
		}
	}
	return left
}

// resume searches from the end of some writes, and reports whether s.best is complete.
func (s *search) resume(start []write) bool {
	s.path, s.best = slices.Clone(start), start
	s.left = s.moveTo(start)
	return s.extend(s.left)
}

// extend is a depth-first search.
func (s *search) extend(left int) bool {
	if left < s.left {
		s.best, s.left = slices.Clone(s.path), left
	}
	if left == 0 {
		return true
	}

	for w := range s.candidates() {
		from := w.at
		w.at = w.to
		broken := func(c *condition) bool { return s.required(c) && len(c.gaps(w.object, from)) > 0 }
		if !slices.ContainsFunc(w.conditions, broken) && !s.deadEnds[stateOf(s.objects)] {
			s.path = append(s.path, w)
			if w.to == after && s.extend(left-1) || w.to != after && s.extend(left) {
				return true
			}
			if len(s.deadEnds) >= maxDeadEnds {
				return false
			}
			s.deadEnds[stateOf(s.objects)] = true
			s.path = s.path[:len(s.path)-1]
		}
		w.at = from
	}
	return false
}

// candidates yields the possible next writes, final versions first. An object gets at most one intermediate version.
func (s *search) candidates() iter.Seq[write] {
	return func(yield func(write) bool) {
		for _, o := range s.objects {
			if o.at != after && !yield(write{o, after}) {
				return
			}
		}
		for _, o := range s.objects {
			if o.at != before {
				continue
			}
			o.addInterims()
			for i := after + 1; i < len(o.versions); i++ {
				if !yield(write{o, i}) {
					return
				}
			}
		}
	}
}

// replay returns the gaps that some writes leave in the selected conditions.
func replay(writes []write, selected func(*condition) bool) (gaps []gap) {
	for _, w := range writes {
		w.at = before
	}
	for _, w := range writes {
		from := w.at
		w.at = w.to
		for _, c := range w.conditions {
			if selected(c) {
				gaps = append(gaps, c.gaps(w.object, from)...)
			}
		}
	}
	return gaps
}

// withoutNeedless removes the intermediate versions that no required condition depends on.
func withoutNeedless(writes []write, required func(*condition) bool) []write {
	for i := len(writes) - 1; i >= 0; i-- {
		if writes[i].to == after {
			continue
		}
		if shorter := slices.Concat(writes[:i], writes[i+1:]); len(replay(shorter, required)) == 0 {
			writes = shorter
		}
	}
	return writes
}
