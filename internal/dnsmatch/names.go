package dnsmatch

import (
	"fmt"
	"slices"
	"strings"
)

// maxLabel is the greatest length of a label. Greater values begin compression pointers, which no question needs.
const maxLabel = 63

// position is a place within a name.
type position struct {
	state State
	left  int      // the unread bytes of the label; 0 before the length of a label
	rests []string // the parts of patterns that remain to be matched; each label ends with a dot
}

// nameBuilder adds the states for names by subset construction.
type nameBuilder struct {
	*builder
	suffixes []string // the patterns after "*.", which may begin after any label
	states   map[string]State
	pending  []position
	refused  State // follows a name that no pattern matches
}

// addNames adds the states from [Name] to the end of an allowed name, after which the automaton continues with end.
func (b *builder) addNames(patterns []string, end State, limit int) error {
	n := nameBuilder{builder: b, states: map[string]State{}}
	n.refused = b.addTypeAndClass(Refused)
	start := position{state: Name}
	for _, p := range patterns {
		if suffix, ok := strings.CutPrefix(p+".", "*."); ok {
			n.suffixes = append(n.suffixes, suffix)
		} else {
			start.rests = append(start.rests, p+".")
		}
	}

	b.Otherwise[Name] = Denied
	for n.pending = []position{start}; len(n.pending) > 0; n.pending = n.pending[1:] {
		if p := n.pending[0]; p.left == 0 {
			n.addLengths(p, end)
		} else {
			n.addLetters(p)
		}
		if len(b.Edges) > limit {
			return ErrTooLarge
		}
	}
	return nil
}

// addLengths adds the edges for the byte that begins a label or ends the name.
func (n *nameBuilder) addLengths(p position, end State) {
	if p.state != Name {
		p.rests = slices.Concat(p.rests, n.suffixes)
	}
	if slices.Contains(p.rests, "") {
		n.connect(p.state, 0, 0, end)
	} else {
		n.connect(p.state, 0, 0, n.refused)
	}
	for length := 1; length <= maxLabel; length++ {
		n.connect(p.state, length, length, n.stateAt(length, p.rests))
	}
}

// addLetters adds the edges for a byte within a label.
func (n *nameBuilder) addLetters(p position) {
	const unnamed = 0xff // stands for the bytes that no pattern names
	n.Otherwise[p.state] = n.stateAt(p.left-1, advance(p.rests, unnamed))
	n.connect(p.state, 0, 0, Denied) // with zeros, a label could contain another query

	for _, rest := range p.rests {
		c := strings.TrimLeft(rest, "*")[0]
		if _, done := n.Edges[Edge{p.state, c}]; done || c == '.' || c == '?' {
			continue
		}
		next := n.stateAt(p.left-1, advance(p.rests, c))
		n.Edges[Edge{p.state, c}] = next
		if 'a' <= c && c <= 'z' {
			n.Edges[Edge{p.state, c - 'a' + 'A'}] = next
		}
	}
}

// advance returns the rests that remain after a byte of a label.
func advance(rests []string, c byte) (out []string) {
	for _, rest := range rests {
		if rest[0] == '*' {
			out = append(out, rest)
			rest = strings.TrimLeft(rest, "*")
		}
		if rest[0] == c || rest[0] == '?' {
			out = append(out, rest[1:])
		}
	}
	return out
}

// stateAt returns the state for those rests whose first label can match exactly left more bytes.
func (n *nameBuilder) stateAt(left int, rests []string) State {
	var viable []string
	for _, rest := range rests {
		label, following, hasLabel := strings.Cut(rest, ".")
		stars := strings.Count(label, "*")
		needed := len(label) - stars
		switch {
		case !hasLabel || needed > left || (stars == 0 && needed < left):
		case left == 0:
			viable = append(viable, following)
		case stars > 0 && strings.Trim(label, "*?") == "": // it matches any bytes; one spelling saves states
			viable = append(viable, "*."+following)
		default:
			viable = append(viable, rest)
		}
	}
	slices.Sort(viable)
	viable = slices.Compact(viable)

	key := fmt.Sprint(left, len(viable), viable)
	if _, known := n.states[key]; !known {
		n.states[key] = n.skip(Denied)
		n.pending = append(n.pending, position{n.states[key], left, viable})
	}
	return n.states[key]
}
