package dnsmatch

// Source: RFC 1035, 4.1 and 4.2.2; RFC 6891, 6.1.2.
const (
	shortestQuery = 17 // the header, the root, a type and a class
	classIN       = 1
	typeOPT       = 41
)

// addMessage adds the states for everything around a name, and returns the one that follows a name. The states are
// built from the end of the message to its start.
func (b *builder) addMessage() State {
	additional := b.connect(b.skip(Denied), 0, 1, Name)
	counts := b.expect(additional, 0, 1, 0, 0, 0, 0, 0)
	flags := b.connect(b.skip(Denied), 0, 7, b.skip(counts)) // a standard query
	header := b.skip(b.skip(flags))
	lowLength := func() State { return b.connect(b.skip(header), 0, shortestQuery-1, Denied) }

	b.Otherwise[stream] = Denied
	b.connect(stream, 0, 0, lowLength())
	// The bytes of the length 256 could continue a countsPattern that the previous segment began.
	b.connect(stream, 1, 1, b.connect(b.skip(header), 0, 0, Denied))
	for n := 1; n <= maxSkip; n++ {
		b.Otherwise[Stream(n)] = Stream(n - 1)
	}

	// A question is followed by nothing, by an OPT record, or by the length of another query. Both begin with zero.
	end := b.accepting()
	b.Otherwise[end] = end
	b.connect(end, 1, 255, Denied)
	b.connect(end, 0, 0, b.connect(lowLength(), 0, 0, b.expect(b.addScanner(), typeOPT)))
	return b.skip(b.skip(b.expect(end, 0, classIN)))
}

// countsPattern has the ranges of the first bytes of a query's record counts: one question, and few other records.
var countsPattern = [][2]int{{0, 0}, {1, 1}, {0, 0}, {0, shortestQuery - 1}, {0, 0}}

// addScanner adds the states for the rest of a packet after the start of an OPT record. They pass any bytes, but
// require an allowed name after each occurrence of countsPattern.
func (b *builder) addScanner() State {
	found := b.skip(b.skip(b.skip(Name)))
	states := map[int]State{}

	// Bit i of matched is set if the last i bytes match the start of the pattern.
	var visit func(matched int) State
	visit = func(matched int) State {
		if matched>>len(countsPattern) != 0 {
			return found
		}
		if s, ok := states[matched]; ok {
			return s
		}
		s := b.accepting()
		states[matched] = s
		b.Otherwise[s] = states[1]
		for c := range shortestQuery {
			next := 1
			for i, want := range countsPattern {
				if matched&(1<<i) != 0 && want[0] <= c && c <= want[1] {
					next |= 2 << i
				}
			}
			if next != 1 {
				b.connect(s, c, c, visit(next))
			}
		}
		return s
	}
	return visit(1)
}
