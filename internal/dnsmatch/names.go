package dnsmatch

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
)

// maxLabel is the greatest length of a label. Greater values begin compression pointers, which no question needs.
const maxLabel = 63

// List is a list of patterns whose automaton is within the limit. The zero value matches no name.
type List struct {
	// Both are sorted, and each label ends with a dot.
	whole    []string // the patterns that begin with the first label
	suffixes []string // the patterns after "*.", which may begin after any label
}

// NewList returns the list of patterns in the syntax of policy.MatchesName, or [ErrTooLarge].
func NewList(patterns []string) (l List, err error) {
	l = listOf(patterns)
	if !isSmall(patterns) {
		_, err = compile(l, maxNodeEdges)
	}
	return l, err
}

func listOf(patterns []string) (l List) {
	for _, p := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
		if suffix, ok := strings.CutPrefix(p+".", "*."); ok {
			l.suffixes = append(l.suffixes, suffix)
		} else {
			l.whole = append(l.whole, p+".")
		}
	}
	return l
}

// position is a place within a name.
type position struct {
	state State
	first bool     // no byte of the name has been read
	left  int      // the unread bytes of the label; 0 before the length of a label
	rests []string // the parts of patterns that remain to be matched; each label ends with a dot
}

// stateKey is a hash of everything that decides which bytes a state accepts: its position, and the suffixes of its list.
type stateKey [sha256.Size]byte

// with returns the hash of k, a number and some strings.
func (k stateKey) with(n int, list []string) stateKey {
	b := append(make([]byte, 0, 256), k[:]...)
	b = binary.AppendVarint(b, int64(n))
	for _, s := range list {
		b = append(binary.AppendVarint(b, int64(len(s))), s...)
	}
	return sha256.Sum256(b)
}

// nameBuilder adds the states for the names of a list by subset construction.
type nameBuilder struct {
	*builder
	suffixesOfAnyLength []string
	suffixesByLength    map[int][]string
	suffixKey           stateKey
	number              func(stateKey) (s State, isNew bool)
	pending             []position // the new states that have no transitions yet
}

func newNameBuilder(b *builder, l List, number func(stateKey) (State, bool)) *nameBuilder {
	n := &nameBuilder{builder: b, suffixKey: stateKey{}.with(0, l.suffixes), number: number}
	n.suffixesOfAnyLength, n.suffixesByLength = byLabelLength(l.suffixes)
	return n
}

// addPending adds the transitions of the pending states, and of the new states that those lead to.
func (n *nameBuilder) addPending(limit int) error {
	for ; len(n.pending) > 0; n.pending = n.pending[1:] {
		if p := n.pending[0]; p.left == 0 {
			n.addLengths(p)
		} else {
			n.addLetters(p)
		}
		if len(n.Edges) > limit {
			return ErrTooLarge
		}
	}
	return nil
}

// addLengths adds the edges for the byte that begins a label or ends the name.
func (n *nameBuilder) addLengths(p position) {
	anyLength, byLength := byLabelLength(p.rests)

	// Few lengths continue a pattern. For the others, every label is like one at which only the suffixes may begin.
	n.Otherwise[p.state] = Denied
	shares := !p.first && len(p.rests) > 0 && len(anyLength) == 0
	if shares {
		n.Otherwise[p.state] = n.stateOf(position{}) | Retry
	}
	if slices.Contains(p.rests, "") || (!p.first && slices.Contains(n.suffixesByLength[0], "")) {
		n.connect(p.state, 0, 0, n.allowed)
	} else if p.first {
		n.connect(p.state, 0, 0, n.root)
	} else if !shares {
		n.connect(p.state, 0, 0, n.refused)
	}

	for length := 1; length <= maxLabel; length++ {
		if shares && len(byLength[length]) == 0 {
			continue
		}
		rests := slices.Concat(byLength[length], anyLength)
		if !p.first {
			rests = slices.Concat(rests, n.suffixesByLength[length], n.suffixesOfAnyLength)
		}
		n.connect(p.state, length, length, n.stateAt(length, rests))
	}
}

// byLabelLength groups rests by the length of their first label. Most have only one possible length, and sorting them out
// first saves time.
func byLabelLength(rests []string) (anyLength []string, byLength map[int][]string) {
	byLength = map[int][]string{}
	for _, rest := range rests {
		if label, _, _ := strings.Cut(rest, "."); strings.Contains(label, "*") {
			anyLength = append(anyLength, rest)
		} else {
			byLength[len(label)] = append(byLength[len(label)], rest)
		}
	}
	return anyLength, byLength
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
	return n.stateOf(position{left: left, rests: slices.Compact(viable)})
}

// stateOf returns the state for a position. A new one becomes pending.
func (n *nameBuilder) stateOf(p position) State {
	place := p.left
	if p.first {
		place = -1
	}
	var isNew bool
	p.state, isNew = n.number(n.suffixKey.with(place, p.rests))
	if isNew {
		n.pending = append(n.pending, p)
	}
	return p.state
}
